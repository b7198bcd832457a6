// Ranks the results of Sphinx's search. The weights are its defaults.
var Scorer = {
  objNameMatch: 11, objPartialMatch: 6, objPrio: {}, objPrioDefault: 0,
  title: 15, partialTitle: 7, term: 5, partialTerm: 2,

  // Sphinx knows no "::", so a search for `node` would rank each member of that class like the class itself. The order
  // here is: pages with the word in a heading, exact names (types first), other pages, and partial names.
  score: ([page, title, , kind, score]) => {
    if (!page.startsWith("api/")) return score;
    const words = new URLSearchParams(location.search).get("q").toLowerCase().match(/\w+/g);
    const name = title.toLowerCase().replace(/\.hpp$/, "").split(/::|\//).pop();
    if (name === words.at(-1)) return /^(class|struct|concept|header)/.test(kind) ? 16 : 6;
    return name.includes(words.at(-1)) ? 1 : 0;
  },
};
