"use strict";
// Converts the journal into data for the diagram: columns for messages, and spans and marks for nodes and links. A row
// is `[at, what, node, peer, number, time, text]`. In the row of a message, `bytes, connection` replace `text`. `at`
// and the duration `time` are in nanoseconds.

/// Events that count as one fault each.
const fault_kinds = new Set(["killed", "lost power", "paused", "cut", "clogged", "reset", "silenced", "unresolved"]);

/// Counts the faults of a row. As in sim::statistics, the initial errors of clocks and their final correction
/// do not count.
function count_faults([at, what, , , number, time], calm) {
    switch (what) {
    case "disk":
        return number;
    case "slow reader":
        return time > 0 ? 1 : 0;
    case "clock jumped":
        return at > 0 && at !== calm ? 1 : 0;
    default:
        return fault_kinds.has(what) ? 1 : 0;
    }
}

const is_message = row => row[1] === "sent" || row[1] === "arrived" || row[1] === "lost";

/// Parses the journal. If the process died, the last line may be incomplete, and is then left out.
function read_rows() {
    const lines = document.getElementById("journal").textContent.trim().split("\n");
    try {
        return JSON.parse("[" + lines.join(",") + "]");
    } catch {
        lines.pop();
        return JSON.parse("[" + lines.join(",") + "]");
    }
}

/// Messages in the order in which they were sent. The journal may omit some.
class message_columns {
    constructor(rows) {
        this.count = rows.filter(row => row[1] === "sent").length;
        this.sent = new Float64Array(this.count);
        this.end = new Float64Array(this.count);
        this.from = new Uint32Array(this.count);
        this.to = new Uint32Array(this.count);
        this.bytes = new Float64Array(this.count);
        this.arrives = new Uint8Array(this.count);
        this.row = new Uint32Array(this.count);
        /// Positions in these arrays, by message number.
        this.places = new Map();
        rows.forEach((row, index) => is_message(row) && this.add(row, index));
        this.find_usual();
        this.last = rows.length ? rows[rows.length - 1][0] : 0;
        this.find_ends();
    }

    add([at, what, node, peer, number, , bytes], index) {
        if (what === "sent") {
            const place = this.places.size;
            this.places.set(number, place);
            this.sent[place] = at;
            this.from[place] = node;
            this.to[place] = peer;
            this.bytes[place] = bytes;
            this.row[place] = index;
        } else if (this.places.has(number)) {
            const place = this.places.get(number);
            this.end[place] = at;
            this.arrives[place] = what === "arrived" ? 1 : 0;
        }
    }

    /// Finds the median duration.
    find_usual() {
        const times = [];
        const step = Math.max(1, Math.floor(this.count / 5000));
        for (let place = 0; place < this.count; place += step) {
            if (this.arrives[place]) {
                times.push(this.end[place] - this.sent[place]);
            }
        }
        times.sort((a, b) => a - b);
        this.usual = times.length ? times[times.length >> 1] : 0;
        /// Messages that take longer than this are shown as delayed.
        this.delayed_after = 4 * this.usual + 50e6;
    }

    /// Finds the time at which the line of each message ends. Also finds the latest end in each block of messages, so
    /// that for_each_between() can skip whole blocks.
    find_ends() {
        this.lost = 0;
        this.delayed = 0;
        this.block_end = new Float64Array(Math.ceil(this.count / message_columns.block));
        for (let place = 0; place < this.count; ++place) {
            if (this.end[place] === 0 && this.last - this.sent[place] < this.delayed_after) {
                // The message was in flight when the run ended, so it is not lost.
                this.end[place] = Math.max(this.sent[place] + this.usual, this.last + 1);
                this.arrives[place] = 1;
            }
            if (!this.arrives[place]) {
                // Lost messages are drawn near the time at which they were sent, since the sender's kernel
                // gives up much later, or never.
                this.end[place] = this.sent[place] + this.usual;
                ++this.lost;
            } else if (this.is_delayed(place)) {
                ++this.delayed;
            }
            const block = Math.floor(place / message_columns.block);
            this.block_end[block] = Math.max(this.block_end[block], this.end[place]);
        }
    }

    /// Returns "delayed" or "lost" for the message of a row, and an empty string if it arrived in time.
    trouble_of(row) {
        const place = this.places.get(row[4]);
        if (place === undefined) {
            return "";
        }
        return !this.arrives[place] ? "lost" : this.is_delayed(place) ? "delayed" : "";
    }

    is_delayed(place) {
        return this.end[place] - this.sent[place] > this.delayed_after;
    }

    /// Divides the time until `end` into `parts` equal periods, and returns the number of messages sent in each.
    sent_in(parts, end) {
        if (this.counts?.length !== parts) {
            this.counts = new Float64Array(parts);
            for (const at of this.sent) {
                ++this.counts[Math.min(parts - 1, Math.floor(at / end * parts))];
            }
        }
        return this.counts;
    }

    /// Calls `what(place)` for each message that was in flight between the two times.
    for_each_between(from, until, what) {
        for (let block = 0; block < this.block_end.length; ++block) {
            const first = block * message_columns.block;
            if (this.sent[first] > until) {
                return;
            }
            if (this.block_end[block] < from) {
                continue;
            }
            const last = Math.min(first + message_columns.block, this.count);
            for (let place = first; place < last && this.sent[place] <= until; ++place) {
                if (this.end[place] >= from) {
                    what(place);
                }
            }
        }
    }
}

message_columns.block = 512;

class journal_model {
    constructor(heading, rows) {
        this.heading = heading;
        this.rows = rows;
        this.messages = new message_columns(rows);
        this.end = rows.length ? Math.max(rows[rows.length - 1][0], 1e6) : 1e9;
        this.calm = null;
        this.nodes = [];
        /// Maps a pair of nodes, the lower first, to `{one, other, spans: [{from, until, what, way}], marks}`. `way` is
        /// 1 towards the higher node, 2 towards the lower one, and 3 for both directions.
        this.links = new Map();
        /// Notes about the whole world.
        this.notes = [];
        rows.forEach((row, index) => is_message(row) || this.add(row, index));
        this.faults = rows.reduce((sum, row) => sum + count_faults(row, this.calm), 0);
        const named = new Set([...heading.verdict.matchAll(/\bnode (\d+)/g)].map(found => Number(found[1])));
        this.nodes.forEach(node => {
            node.is_named = named.has(node.number);
        });
        this.links = [...this.links.values()].sort((a, b) => a.one - b.one || a.other - b.other);
    }

    node(number) {
        while (this.nodes.length < number) {
            this.nodes.push({number: this.nodes.length + 1, spans: [], marks: [], open: new Map()});
        }
        return this.nodes[number - 1];
    }

    link(a, b) {
        const [one, other] = a < b ? [a, b] : [b, a];
        const key = one + "-" + other;
        if (!this.links.has(key)) {
            this.links.set(key, {one, other, spans: [], marks: [], open: new Map()});
        }
        return this.links.get(key);
    }

    /// Opens a span, unless it is open already. Overlapping pauses share a span, since the journal records one end.
    open(of, key, at, what, way) {
        if (!of.open.has(key)) {
            const span = {from: at, until: this.end, what, way};
            of.spans.push(span);
            of.open.set(key, span);
        }
    }

    close(of, key, at) {
        const span = of.open.get(key);
        if (span) {
            span.until = at;
            of.open.delete(key);
        }
    }

    add(row, index) {
        const [at, what, node, peer, number, time] = row;
        if (what === "calm") {
            this.calm = at;
        } else if (!node) {
            this.notes.push({at, row: index});
        } else if (peer) {
            this.node(Math.max(node, peer));
            this.add_to_link(at, what, node, peer, number, index);
        } else {
            this.add_to_node(this.node(node), at, what, time, index);
        }
    }

    add_to_node(of, at, what, time, index) {
        // The effects of a power loss on the disk need no mark, since the power loss itself is marked.
        const is_said_already = what === "disk" ? count_faults(this.rows[index]) === 0 : what === "clock jumped" && at === 0;
        if (!is_said_already) {
            of.marks.push({at, what, row: index});
        }
        switch (what) {
        case "started":
        case "stopped":
        case "killed":
        case "lost power":
            // Pauses and slow reading end with the process.
            ["down", "paused", "slow reader"].forEach(key => this.close(of, key, at));
            if (what !== "started") {
                this.open(of, "down", at, what);
            }
            break;
        case "paused":
        case "slow reader":
            // A duration of 0 ends slow reading.
            if (time > 0 && !of.open.has("down")) {
                this.open(of, what, at, what);
            } else {
                this.close(of, what, at);
            }
            break;
        case "resumed":
            this.close(of, "paused", at);
            break;
        case "disk":
            if (time > 0) {
                of.spans.push({from: at, until: Math.min(at + time, this.end), what});
            }
            break;
        }
    }

    add_to_link(at, what, node, peer, number, index) {
        const way = node < peer ? 1 : 2;
        switch (what) {
        case "cut":
        case "clogged":
            if (number === 1) {
                this.open(this.link(node, peer), what + way, at, what, way);
            }
            break;
        case "healed":
        case "unclogged":
            if (number === 0) {
                this.close(this.link(node, peer), (what === "healed" ? "cut" : "clogged") + way, at);
            }
            break;
        case "silenced":
            this.open(this.link(node, peer), "connection" + number, at, what, 3);
            break;
        case "reset":
            this.link(node, peer).marks.push({at, what, row: index});
            break;
        case "broken":
        case "closed":
            if (this.links.has(Math.min(node, peer) + "-" + Math.max(node, peer))) {
                this.close(this.link(node, peer), "connection" + number, at);
            }
            this.node(node).marks.push({at, what, row: index});
            break;
        default:
            this.node(node).marks.push({at, what, row: index});
        }
    }

    words_of(row) {
        if (!is_message(row)) {
            return row[6];
        }
        const [, what, , , number, time, bytes, connection] = row;
        const words = `message ${number}, ${bytes} bytes, ${connection ? "connection " + connection : "UDP"}, `;
        if (what !== "sent") {
            return words + "after " + in_milliseconds(time);
        }
        const {places, sent, end, arrives, last} = this.messages;
        const place = places.get(number);
        return words + (!arrives[place] ? "never arrives" : end[place] > last ? "under way when the run ends" :
            "arrives after " + in_milliseconds(end[place] - sent[place]));
    }

    /// Returns the searchable text of a row. For example, "node 2 connected" and "2 > 1 connected" find the same row.
    searched_of(row) {
        const [, what, node, peer] = row;
        const who = peer ? `node ${node} ${what}, node ${peer} ${what}, ${node} > ${peer}` : node ? "node " + node : "";
        return `${who} ${what} ${this.words_of(row)}`;
    }
}

const who_of = ([, , node, peer]) => peer ? `${node} > ${peer}` : String(node || "");

const in_milliseconds = time => (time / 1e6).toFixed(3) + " ms";

/// Prints enough digits to distinguish times that are `step` nanoseconds apart.
const in_seconds = (time, step = 1e3) => (time / 1e9).toFixed(Math.max(0, Math.ceil(9 - Math.log10(step) - 1e-9)));
