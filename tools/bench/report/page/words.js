"use strict";
// Formats numbers and sentences for the report.

/// Joins words so that no line break separates them.
const together = (...words) => words.join("\u00a0");

const in_range = (low, high) => low === high ? low : together(low, "to", high);

const in_digits = (value, digits = 3) => value.toLocaleString("en", {maximumSignificantDigits: digits});

/// Formats a number as an integer if it is at least 100, and otherwise with three significant digits.
const in_count = value => value >= 100 ? Math.round(value).toLocaleString("en") : in_digits(value);

/// Formats a value in the largest unit that is not larger than the value. Each unit is a pair [size, name].
function in_units(value, units) {
    const [size, name] = units.findLast(([size]) => Number((value / size).toPrecision(3)) >= 1) || units[0];
    return value ? together(in_digits(value / size), name) : "0";
}

const in_time = microseconds =>
    in_units(microseconds, [[1e-3, "ns"], [1, "µs"], [1e3, "ms"], [1e6, "s"]]);

const in_bits = rate =>
    in_units(rate, [[1, "bit/s"], [1e3, "kbit/s"], [1e6, "Mbit/s"], [1e9, "Gbit/s"]]);

const in_bytes = size => size >= 1024 && size % 1024 === 0 ?
    in_units(size, [[1024, "KiB"], [1024 ** 2, "MiB"], [1024 ** 3, "GiB"]]) : together(in_count(size), "bytes");

/// Formats a share as a percentage with only as many decimals as it needs, such as 99.9 % or 50 %.
function in_percent(share) {
    const digits = share < 0.9 ? 0 : Math.min(3, Math.ceil(-Math.log10(1 - share) - 1 - 1e-6));
    return together(Number((share * 100).toFixed(digits)), "%");
}

const count_of = (number, name) => number === 1 ? "one " + name : together(in_count(number), name + "s");

const singular = name => name.replace(/s$/, "");

function in_duration(seconds) {
    const [size, name] = [[3600, "hour"], [60, "minute"]].find(([size]) => seconds % size === 0) || [1, "second"];
    return seconds === size ? together(1, name) : together(in_digits(seconds / size), name + "s");
}

/// Formats an elapsed time. From two minutes on, the format is that of a clock: 48:21 min.
function in_clock(seconds) {
    if (seconds < 120) {
        return together(in_digits(seconds, 4), "s");
    }
    const parts = seconds < 7200 ? [seconds / 60, seconds % 60] : [seconds / 3600, seconds / 60 % 60, seconds % 60];
    return together(parts.map((part, index) => String(Math.floor(part)).padStart(index ? 2 : 1, "0")).join(":"),
        seconds < 7200 ? "min" : "h");
}

const capital = text => text[0].toUpperCase() + text.slice(1);

/// Workloads that send many objects in each round. `moved` is the share of all objects that a round sends.
const courses = {
    join: {moved: 1, begin: "A new node has all ", end: " objects ", node: "node joined",
        latency: "the start of a new node until it has all objects"},
    converge: {moved: 0.01, begin: "After a cut, ", end: " changed objects arrive ", node: "cut ended",
        latency: "the end of a cut until all objects that changed meanwhile have arrived"},
    repair: {moved: 0.01, begin: "", end: " lost objects are repaired ", node: "loss was repaired",
        latency: "the request to compare all objects until those that were lost are repaired"},
};

/// Returns the main result as a list of clauses. Each clause is a list of strings and highlighted numbers. A
/// highlighted number is a pair [number, colour of the matching chart].
function headline_of({workload, unit, totals, options, failure, sweep}, latency) {
    const units = together(...unit.split(" "));
    if (failure && workload === "stream") {
        return [["Failed: no data has arrived"]];
    }
    if (failure) {
        const at_stake = options.rate ? latency.count : options.parallel * options.pipeline;
        const lost = together(in_digits(100 * totals.missing / at_stake), "%");
        return [["Failed: ", [lost, "latency"], ` of the ${units}${options.rate ? "" : " in flight"} did not arrive`]];
    }
    if (sweep) {
        const limit = ["a p99 of at most ", [in_time(sweep.p99_limit_us), "latency"]];
        return sweep.steps.some(step => step.meets_limit) ?
            [["Up to ", [in_count(totals.messages_per_s), "rate"], ` ${units} per second `], ["with ", ...limit]] :
            [["No rate has "], limit];
    }
    const course = courses[workload];
    if (course && latency) {
        const objects = in_count(Math.max(1, Math.floor((options.objects || totals.messages) * course.moved)));
        return [[course.begin, [objects, "rate"], course.end],
            ["after ", [in_time(latency.value("p50")), "latency"]]];
    }
    const rate = in_count(totals.messages_per_s);
    if (!latency) {
        return workload === "stream" ?
            [[[in_bits(totals.bits_per_s), "rate"], " "], [`in ${rate} ${units} per second`]] :
            [[[rate, "rate"], ` ${units} per second`]];
    }
    const [name, share] = latency.marks.findLast(([, share]) => share <= 0.99) || ["max"];
    // Random arrivals alone can fall short of the rate, but they leave no backlog.
    const backlog = totals.overdue + totals.missing + totals.overwritten;
    const is_behind = totals.messages_per_s < 0.99 * options.rate && backlog > 0.01 * totals.messages;
    const reached = is_behind ? ["Only ", [rate, "rate"], ` of ${in_count(options.rate)}`] : [[rate, "rate"]];
    const verb = workload === "cluster" ? `reach ${count_of(options.servers, "node")} within` : "take at most";
    return [[...reached, ` ${units} per second; `],
        [`${share ? in_percent(share) : "all"} ${verb} `, [in_time(latency.value(name)), "latency"]]];
}

/// Returns the options of the command in words.
function options_of({workload, options}, latency) {
    const {seconds, omit, parallel, bytes, rate, arrivals, reverse, pipeline = 1} = options;
    if (courses[workload]) {
        const [name, ...verb] = courses[workload].node.split(" ");
        const number = latency?.count ?? 0;
        const done = `${capital(count_of(number, name))} ${verb.join(" ")}`;
        return `Each object has ${in_bytes(bytes)}. ${number > 1 ? done.replace(" was ", " were ") : done}` +
            (number > 1 ? ", one after the other: the headline is their median." : ".");
    }
    const [worker, action, pace] = {
        stream: ["connection", reverse ? "received messages" : "sent messages", "as fast as possible"],
        delta: ["writer", "wrote values", "each when the previous one was visible at the other node"],
        cluster: ["writer", "wrote values", "each when the previous one was visible at all nodes"],
        resp: ["connection", "sent requests with values", "each after the reply to the previous one"],
    }[workload] || ["connection", "sent messages", "each after the reply to the previous one"];
    const batches = `${in_count(pipeline)} at once, and the next ones after all replies`;
    const due = (workload === "stream" ? in_bits(rate * bytes * 8) : `${in_count(rate)} per second`) +
        (parallel > 1 ? " in all" : "") + (arrivals === "random" ? " at random times" : "");
    return `${capital(count_of(parallel, worker))} ${action} of ${in_bytes(bytes)}, ${rate ? due : pipeline > 1 ? batches : pace}, ` +
        `for ${in_duration(seconds)}${omit ? ` after a warm-up of ${in_duration(omit)}` : ""}.`;
}

/// Returns sentences that say how latency was measured.
function method_of({program, workload, loop, options, clock, unit, totals}, latency) {
    if (!latency) {
        return [(workload === "stream" ? "Data flowed in one direction, without replies" : "No reply arrived") +
            `, so ${program} has no latency to report.`];
    }
    const sentences = [];
    const receivers = {delta: "the other node", cluster: "all nodes"}[workload];
    if (courses[workload]) {
        sentences.push(`Latency is the time from ${courses[workload].latency}.`);
    } else if (loop === "open") {
        const until = receivers ? ` until it was visible at ${receivers}` : "";
        const when = options.arrivals === "random" ? "random times (Poisson)" : "even intervals";
        sentences.push(`Open loop: ${unit} were due at ${when}. Latency counts from the time when each was due` +
            `${until}, so it includes any time in queues, and the sender's own lateness.`);
    } else if (receivers) {
        sentences.push(`Closed loop: each writer waited until its value was visible at ${receivers} before it ` +
            "wrote again. Latency ends when the value is visible there.");
    } else if (options.pipeline > 1) {
        sentences.push(`Closed loop: each connection sent ${in_count(options.pipeline)} ${unit} at once, and waited ` +
            "for all replies before it sent again. Latency counts from the start of the sending.");
    } else {
        sentences.push("Closed loop: each connection waited for a reply before it sent again. Latency is this wait.");
    }
    if (totals.overwritten) {
        sentences.push("An overwritten write was replaced on its way, so it is not part of the throughput. " +
            "Its latency lasts until the later value is visible.");
    }
    if (totals.overdue || totals.missing) {
        sentences.push(`The latencies include ${in_count(totals.overdue)} that arrived after the end` + (totals.missing ?
            `, and ${in_count(totals.missing)} that did not arrive, with their age when the client gave up.` : "."));
    }
    if (workload === "cluster") {
        sentences.push("A delivery is one value that arrives at one other node. Its bytes include all " +
            "traffic between the nodes, without TCP headers.");
        if (clock.error_us) {
            sentences.push("The differences between the clocks were estimated and subtracted. Each latency may " +
                `still be wrong by up to ${in_time(clock.error_us)}.`);
        }
    } else if (clock?.error_us) {
        sentences.push(`The clocks of the two machines differed by ${in_time(Math.abs(clock.offset_us))}, which is ` +
            `subtracted. Each latency may still be wrong by up to ${in_time(clock.error_us)}.`);
    }
    return [...sentences, `${program} records latencies with a precision of ${in_percent(0.03)}.`];
}
