"""The settings of Sphinx. scripts/docs runs it on copies of the pages."""

import re
from collections import Counter
from pathlib import Path

from docutils import nodes
from pygments.lexers import TextLexer

project = html_title = "Phoenix"
extensions = ["myst_parser"]
# scripts/docs resolves the links, and checks them in the finished site.
myst_all_links_external = True
highlight_language = "none"
suppress_warnings = ["misc.highlighting_failure"]
smartquotes = False

html_theme = "furo"
html_static_path = ["pages.css"]
html_css_files = ["pages.css"]
html_search_scorer = str(Path(__file__).with_name("scorer.js"))
html_copy_source = html_show_copyright = html_show_sphinx = html_use_index = False


def use_anchors_of_github(_app, page):
    seen = Counter()
    for section in page.findall(nodes.section):
        anchor = re.sub(r"[^\w -]", "", section[0].astext().lower()).replace(" ", "-")
        section["ids"] = [f"{anchor}-{seen[anchor]}" if seen[anchor] else anchor]
        seen[anchor] += 1


def setup(app):
    # Runs before Sphinx collects the headings for the table of contents.
    app.connect("doctree-read", use_anchors_of_github, priority=100)
    # Debian has no package that draws Mermaid's diagrams offline, so they appear as text.
    for language in ("mermaid", "hex"):
        app.add_lexer(language, TextLexer)
