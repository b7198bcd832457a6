"use strict";
// Draws a part of the journal, with a lane for each node and a row for each pair of nodes whose link had faults.

const gutter = 84;
const axis_height = 24;
const track_height = 20;
const link_height = 13;
/// If more messages than this are visible, their lines are fainter and show no sizes.
const single_max = 2500;
/// If more messages than this are visible, the lines have no arrowheads.
const heads_max = 900;

/// Shapes of the marks on a lane, in order of increasing importance. Later marks are drawn on top.
const mark_shapes = {
    "file": "below", "note": "far below", "log": "above", "buggified": "dot", "unresolved": "dot", "connected": "dot", "closed": "dot", "broken": "dot",
    "clock jumped": "clock", "disk": "disk", "started": "start", "stopped": "stop", "killed": "cross",
    "lost power": "power", "failed": "cross",
};
const mark_order = Object.keys(mark_shapes);

const is_down = span => ["killed", "lost power", "stopped"].includes(span.what);

function read_colours() {
    const style = getComputedStyle(document.documentElement);
    return new Proxy({}, {get: (known, name) => known[name] ??= style.getPropertyValue("--" + name).trim()});
}

/// Returns 1, 2 or 5 times a power of ten, so that ticks are at least `apart` pixels apart.
function tick_step(per_pixel, apart) {
    const least = Math.max(per_pixel * apart, 1);
    const power = 10 ** Math.floor(Math.log10(least));
    return power * [1, 2, 5, 10].find(factor => factor * power >= least * 0.999);
}

function draw_line(pen, x1, y1, x2, y2, colour, width, dashes = []) {
    pen.strokeStyle = colour;
    pen.lineWidth = width;
    pen.setLineDash(dashes);
    pen.beginPath();
    pen.moveTo(x1, y1);
    pen.lineTo(x2, y2);
    pen.stroke();
    pen.setLineDash([]);
}

function draw_shape(pen, shape, x, y, colour, paper) {
    pen.fillStyle = colour;
    pen.strokeStyle = colour;
    pen.lineWidth = 1.5;
    pen.beginPath();
    switch (shape) {
    case "below":
        pen.fillRect(x - 0.5, y + 3, 1, 3);
        return;
    case "far below":
        pen.fillRect(x - 0.5, y + 3, 1, 7);
        return;
    case "above":
        pen.fillRect(x - 0.5, y - 8, 1, 5);
        return;
    case "dot":
        pen.arc(x, y, 2, 0, 7);
        pen.fill();
        return;
    case "start":
        pen.arc(x, y, 3.5, 0, 7);
        pen.fill();
        return;
    case "stop":
        pen.fillRect(x - 1.5, y - 5, 3, 10);
        return;
    case "small cross":
    case "cross": {
        const size = shape === "cross" ? 4.5 : 2.5;
        pen.lineWidth = shape === "cross" ? 2 : 1.25;
        pen.moveTo(x - size, y - size);
        pen.lineTo(x + size, y + size);
        pen.moveTo(x + size, y - size);
        pen.lineTo(x - size, y + size);
        pen.stroke();
        return;
    }
    case "power":
        pen.moveTo(x + 2, y - 8);
        pen.lineTo(x - 4, y + 1);
        pen.lineTo(x, y + 1);
        pen.lineTo(x - 2, y + 8);
        pen.lineTo(x + 4, y - 1);
        pen.lineTo(x, y - 1);
        pen.closePath();
        pen.fill();
        return;
    case "clock":
        pen.fillStyle = paper;
        pen.arc(x, y, 4.5, 0, 7);
        pen.fill();
        pen.stroke();
        pen.beginPath();
        pen.moveTo(x, y - 3);
        pen.lineTo(x, y);
        pen.lineTo(x + 2, y);
        pen.stroke();
        return;
    case "disk":
        pen.moveTo(x, y - 5);
        pen.lineTo(x + 4, y);
        pen.lineTo(x, y + 5);
        pen.lineTo(x - 4, y);
        pen.closePath();
        pen.fill();
    }
}

class diagram_drawing {
    constructor(canvas, model) {
        this.canvas = canvas;
        this.pen = canvas.getContext("2d");
        this.model = model;
        this.from = 0;
        this.until = model.end;
        this.selected = null;
        this.hovered = null;
        /// Rows found by a search.
        this.found = null;
        /// Positions of the notes in the last drawing: {row, left, right}.
        this.note_places = [];
    }

    // --- Positions.

    resize(width, height) {
        const scale = window.devicePixelRatio || 1;
        this.width = width;
        this.height = height;
        this.canvas.width = Math.round(width * scale);
        this.canvas.height = Math.round(height * scale);
        this.canvas.style.width = width + "px";
        this.canvas.style.height = height + "px";
        this.pen.setTransform(scale, 0, 0, scale, 0, 0);
        this.top = axis_height + (this.model.notes.length ? track_height : 0);
        const nodes = Math.max(this.model.nodes.length, 1);
        this.lane = (height - this.top - this.links_height() - 6) / nodes;
        this.links_top = this.top + this.lane * nodes;
    }

    links_height() {
        return this.model.links.length ? this.model.links.length * link_height + 14 : 0;
    }

    /// Returns the height of a diagram whose lanes have the height `lane`.
    static height_of(model, lane) {
        return axis_height + track_height + model.nodes.length * lane + 20 + model.links.length * link_height;
    }

    get per_pixel() {
        return (this.until - this.from) / (this.width - gutter);
    }

    x(time) {
        return gutter + (time - this.from) / this.per_pixel;
    }

    time(x) {
        return this.from + (x - gutter) * this.per_pixel;
    }

    y(node) {
        return this.top + (node - 0.5) * this.lane;
    }

    link_y(index) {
        return this.links_top + 14 + index * link_height;
    }

    // --- Drawing.

    draw() {
        this.colour = read_colours();
        const pen = this.pen;
        pen.clearRect(0, 0, this.width, this.height);
        pen.font = "11px " + this.colour.text;
        pen.textBaseline = "middle";
        pen.lineCap = "butt";
        this.draw_calm();
        this.draw_grid();
        pen.save();
        pen.beginPath();
        pen.rect(gutter, axis_height, this.width - gutter, this.height);
        pen.clip();
        this.draw_messages();
        this.model.nodes.forEach(node => this.draw_lane(node));
        this.model.links.forEach((link, index) => this.draw_link(link, this.link_y(index)));
        this.draw_notes();
        this.draw_selection();
        pen.restore();
        this.draw_names();
        this.draw_axis();
    }

    draw_calm() {
        const {calm} = this.model;
        if (calm === null) {
            return;
        }
        const x = Math.max(gutter, Math.min(this.x(calm), this.width));
        this.pen.fillStyle = this.colour.stormy;
        this.pen.fillRect(gutter, axis_height, x - gutter, this.height - axis_height);
    }

    for_each_tick(what) {
        const step = tick_step(this.per_pixel, 90);
        for (let at = Math.ceil(this.from / step) * step; at <= this.until; at += step) {
            what(Math.round(this.x(at)) + 0.5, in_seconds(at, step) + " s");
        }
    }

    draw_grid() {
        this.for_each_tick(x => draw_line(this.pen, x, axis_height, x, this.height, this.colour.grid, 1));
    }

    /// Draws the axis at the top of the visible area, whatever the scroll position.
    draw_axis() {
        const pen = this.pen;
        const top = this.canvas.parentElement.scrollTop;
        const bottom = top + axis_height + 0.5;
        pen.clearRect(0, top, this.width, axis_height);
        pen.textAlign = "left";
        pen.fillStyle = this.colour.muted;
        this.for_each_tick((x, time) => {
            draw_line(pen, x, bottom - 5, x, bottom, this.colour.rule, 1);
            pen.fillText(time, x + 4, top + axis_height / 2);
        });
        draw_line(pen, gutter, bottom, this.width, bottom, this.colour.rule, 1);
    }

    // --- Messages.

    /// Returns the ends of a message's line. The line of a lost message ends before it reaches another lane.
    ends_of(place) {
        const {sent, end, from, to, arrives} = this.model.messages;
        const way = arrives[place] ? 1 : 0.4 / Math.max(1, Math.abs(to[place] - from[place]));
        const [x1, y1] = [this.x(sent[place]), this.y(from[place])];
        return [x1, y1, x1 + (this.x(end[place]) - x1) * way, y1 + (this.y(to[place]) - y1) * way];
    }

    draw_messages() {
        const all = this.model.messages;
        /// The last line drawn for each pair of nodes.
        const last = new Map();
        const ordinary = [];
        const delayed = [];
        const lost = [];
        let count = 0;
        const bundle = this.per_pixel * 1.5;
        all.for_each_between(this.from, this.until, place => {
            ++count;
            const key = all.from[place] * 65536 + all.to[place];
            const first = Math.floor(all.sent[place] / bundle);
            const until = Math.floor(all.end[place] / bundle);
            const before = last.get(key);
            if (before && before.first === first && before.until === until && before.arrives === all.arrives[place]) {
                ++before.count;
                return;
            }
            const line = {place, first, until, arrives: all.arrives[place], count: 1};
            last.set(key, line);
            (!line.arrives ? lost : all.is_delayed(place) ? delayed : ordinary).push(line);
        });
        const are_single = count <= single_max;
        this.have_heads = count <= heads_max;
        const strength = 0.85 * Math.min(are_single ? 1 : 0.4, 400 / (ordinary.length + 1));
        this.stroke_messages(ordinary, this.colour.message, Math.max(0.05, strength), 1);
        // A few delayed or lost messages must stand out, as they may explain the failure. If there are hundreds, they
        // are drawn fainter, so that ordinary messages stay visible.
        for (const [lines, colour, least] of [[delayed, this.colour.delayed, 0.1], [lost, this.colour.bad, 0.4]]) {
            this.stroke_messages(lines, colour, Math.max(least, Math.min(1, 60 / lines.length)), lines.length > 60 ? 1 : 2);
        }
        if (are_single && ordinary.length <= 60) {
            this.draw_sizes(ordinary);
        }
    }

    /// Draws lines of one colour at four levels of opacity. Lines that stand for more messages are more opaque.
    stroke_messages(lines, colour, weakest, width) {
        const pen = this.pen;
        const strengths = [[], [], [], []];
        for (const line of lines) {
            strengths[Math.min(3, Math.floor(Math.log2(line.count) / 2))].push(line);
        }
        pen.strokeStyle = colour;
        pen.fillStyle = colour;
        strengths.forEach((some, strength) => {
            pen.globalAlpha = Math.min(1, weakest * (1 + strength * 0.6));
            pen.lineWidth = width;
            pen.beginPath();
            for (const line of some) {
                const [x1, y1, x2, y2] = this.ends_of(line.place);
                pen.moveTo(x1, y1);
                pen.lineTo(x2, y2);
            }
            pen.stroke();
            if (this.have_heads) {
                some.forEach(line => this.draw_head(line));
            }
        });
        pen.globalAlpha = 1;
    }

    draw_head(line) {
        const [x1, y1, x2, y2] = this.ends_of(line.place);
        const pen = this.pen;
        if (!line.arrives) {
            pen.beginPath();
            pen.moveTo(x2 - 3, y2 - 3);
            pen.lineTo(x2 + 3, y2 + 3);
            pen.moveTo(x2 + 3, y2 - 3);
            pen.lineTo(x2 - 3, y2 + 3);
            pen.stroke();
            return;
        }
        const length = Math.hypot(x2 - x1, y2 - y1) || 1;
        const [dx, dy] = [(x2 - x1) / length, (y2 - y1) / length];
        // The tip stops short of the lane, since the lane would hide it.
        const [tip_x, tip_y] = [x2 - dx * 1.5, y2 - dy * 1.5];
        pen.beginPath();
        pen.moveTo(tip_x, tip_y);
        pen.lineTo(tip_x - dx * 7 - dy * 2.6, tip_y - dy * 7 + dx * 2.6);
        pen.lineTo(tip_x - dx * 7 + dy * 2.6, tip_y - dy * 7 - dx * 2.6);
        pen.fill();
    }

    /// Writes the sizes of messages along their lines if there is room.
    draw_sizes(lines) {
        const pen = this.pen;
        pen.font = "10px " + this.colour.text;
        pen.textAlign = "center";
        const placed = [];
        for (const {place} of lines) {
            const [x1, y1, x2, y2] = this.ends_of(place);
            if (x2 - x1 < 40 || Math.hypot(x2 - x1, y2 - y1) < 60) {
                continue;
            }
            const all = this.model.messages;
            const text = all.bytes[place] + " B";
            // The label goes near the sender, since lines cross in the middle.
            const x = x1 + (x2 - x1) * 0.3;
            const y = y1 + (y2 - y1) * 0.3;
            const width = pen.measureText(text).width + 6;
            if (placed.some(other => Math.abs(other.x - x) < (other.width + width) / 2 && Math.abs(other.y - y) < 13)) {
                continue;
            }
            placed.push({x, y, width});
            pen.fillStyle = this.colour.paper;
            pen.fillRect(x - width / 2, y - 6, width, 12);
            pen.fillStyle = this.colour.message;
            pen.fillText(text, x, y);
        }
        pen.font = "11px " + this.colour.text;
    }

    // --- Nodes.

    draw_lane(node) {
        const y = Math.round(this.y(node.number));
        let up_from = node.marks.length && node.marks[0].what === "started" ? node.marks[0].at : 0;
        const draw_up = until => draw_line(this.pen, this.x(up_from), y, this.x(until), y, this.colour.lane, 2);
        for (const span of node.spans.filter(is_down)) {
            draw_up(span.from);
            up_from = span.until;
        }
        draw_up(this.model.end);
        for (const span of node.spans) {
            const x1 = Math.max(this.x(span.from), gutter - 5);
            const x2 = Math.min(this.x(span.until), this.width + 5);
            if (x2 >= gutter && x1 <= this.width) {
                this.draw_span(span, x1, Math.max(x2, x1 + 2), y);
            }
        }
        for (const kind of mark_order) {
            this.draw_marks(node, kind, y);
        }
    }

    draw_span(span, x1, x2, y) {
        const pen = this.pen;
        if (is_down(span)) {
            draw_line(pen, x1, y, x2, y, this.colour.bad, 1, [2, 4]);
            this.label(span.what, x1 + 9, x2, y - 10, this.colour.bad);
            return;
        }
        const colour = span.what === "disk" ? this.colour.disk : this.colour.delayed;
        pen.globalAlpha = span.what === "slow reader" ? 0.25 : 0.6;
        pen.fillStyle = colour;
        pen.fillRect(x1, y - 4, x2 - x1, 8);
        pen.globalAlpha = 1;
        this.label(span.what === "disk" ? "disk stalls" : span.what, x1, x2, y - 10, colour);
    }

    label(text, x1, x2, y, colour) {
        const pen = this.pen;
        const left = Math.max(x1, gutter + 2);
        if (pen.measureText(text).width + 4 <= Math.min(x2, this.width) - left) {
            pen.textAlign = "left";
            pen.fillStyle = colour;
            pen.fillText(text, left, y);
        }
    }

    draw_marks(node, kind, y) {
        const shape = mark_shapes[kind];
        let last = -Infinity;
        for (const mark of node.marks) {
            if (mark.what !== kind || mark.at < this.from || mark.at > this.until) {
                continue;
            }
            const x = this.x(mark.at);
            if (x - last >= 1) {
                draw_shape(this.pen, shape, x, y, this.colour_of(mark), this.colour.paper);
                last = x;
            }
        }
    }

    colour_of(mark) {
        if (mark.what === "file") {
            return this.colour[this.model.rows[mark.row][4] ? "bad" : "muted"];
        }
        if (mark.what === "log") {
            const text = this.model.rows[mark.row][6];
            return this.colour[{error: "bad", warning: "delayed"}[text.split(" ", 1)[0]] ?? "muted"];
        }
        return {
            "note": this.colour.note, "buggified": this.colour.disk, "connected": this.colour.message, "closed": this.colour.muted,
            "clock jumped": this.colour.disk, "disk": this.colour.disk, "started": this.colour.lane,
            "stopped": this.colour.lane,
        }[mark.what] ?? this.colour.bad;
    }

    draw_names() {
        const pen = this.pen;
        pen.textAlign = "left";
        for (const node of this.model.nodes) {
            const y = this.y(node.number);
            pen.font = (node.is_named ? "600 " : "") + "12px " + this.colour.text;
            pen.fillStyle = node.is_named ? this.colour.bad : this.colour.ink;
            pen.fillText("node " + node.number, 16, y);
        }
        pen.font = "11px " + this.colour.text;
        pen.fillStyle = this.colour.muted;
        this.model.links.forEach((link, index) => {
            pen.fillText(`link ${link.one}–${link.other}`, 16, this.link_y(index) + link_height / 2 - 1);
        });
    }

    // --- Links. The upper half of a row is the direction from the lower to the higher node number.

    draw_link(link, y) {
        const pen = this.pen;
        const height = link_height - 3;
        draw_line(pen, gutter, y + height / 2, this.x(this.model.end), y + height / 2, this.colour.grid, 1);
        for (const span of link.spans) {
            const x1 = Math.max(this.x(span.from), gutter);
            const x2 = Math.min(this.x(span.until), this.width);
            if (x2 < gutter || x1 > this.width) {
                continue;
            }
            pen.fillStyle = this.colour[{cut: "cut", clogged: "delayed"}[span.what] ?? "muted"];
            const half = height / 2;
            const [top, tall] = span.way === 1 ? [y, half] : span.way === 2 ? [y + half, half] : [y + half - 1, 2];
            pen.fillRect(x1, top, Math.max(x2 - x1, 1.5), tall);
        }
        for (const mark of link.marks) {
            if (mark.at >= this.from && mark.at <= this.until) {
                draw_shape(pen, "small cross", this.x(mark.at), y + height / 2, this.colour.bad, this.colour.paper);
            }
        }
    }

    // --- Notes about the whole world, above the lanes.

    draw_notes() {
        const pen = this.pen;
        const {calm, rows} = this.model;
        const y = axis_height + track_height / 2;
        const notes = this.model.notes.filter(note => note.at >= this.from && note.at <= this.until);
        if (calm !== null) {
            pen.textAlign = "right";
            pen.fillStyle = this.colour.calm;
            pen.fillText("faults end", this.x(calm) - 5, y);
            draw_line(pen, this.x(calm), axis_height, this.x(calm), this.height, this.colour.calm, 1);
        }
        /// The x coordinate at which the previous note's text ends.
        let free = gutter;
        pen.fillStyle = this.colour.ink;
        this.note_places = notes.map((note, index) => {
            const x = this.x(note.at);
            const is_calm = calm !== null && note.at >= calm;
            free = is_calm ? Math.max(free, this.x(calm)) : free;
            const next = Math.min(index + 1 < notes.length ? this.x(notes[index + 1].at) : this.width,
                calm === null || is_calm ? Infinity : this.x(calm) - pen.measureText("faults end").width);
            const whole = rows[note.row][6].split("\n")[0];
            const width = pen.measureText(whole).width;
            const is_before = width > next - x - 12 && width < x - free - 12;
            const letters = is_before ? Infinity : Math.floor((next - x - 12) / width * whole.length);
            const text = letters >= whole.length ? whole : letters > 8 ? whole.slice(0, letters - 1) + "…" : "";
            pen.fillRect(x - 0.5, y - 6, 1, 12);
            pen.textAlign = is_before ? "right" : "left";
            pen.fillText(text, is_before ? x - 5 : x + 5, y);
            free = is_before ? x : x + 5 + pen.measureText(text).width;
            return {row: note.row, left: is_before ? x - 5 - width : x, right: Math.max(free, x + 1)};
        });
    }

    // --- Selection.

    draw_selection() {
        const pen = this.pen;
        // Draws rings around the search results, unless there are so many that the rings would hide the diagram.
        if (this.found && this.found.length <= 500) {
            for (const index of this.found) {
                const row = this.model.rows[index];
                if (row[2] && row[0] >= this.from && row[0] <= this.until) {
                    pen.strokeStyle = this.colour.accent;
                    pen.lineWidth = 1.5;
                    pen.beginPath();
                    pen.arc(this.x(row[0]), this.y(row[2]), 6, 0, 7);
                    pen.stroke();
                }
            }
        }
        for (const index of [this.hovered, this.selected]) {
            if (index === null) {
                continue;
            }
            const row = this.model.rows[index];
            const x = this.x(row[0]);
            draw_line(pen, x, axis_height, x, this.height, this.colour.accent, 1);
            if (is_message(row) && this.model.messages.places.has(row[4])) {
                const [x1, y1, x2, y2] = this.ends_of(this.model.messages.places.get(row[4]));
                draw_line(pen, x1, y1, x2, y2, this.colour.accent, 2);
            }
        }
    }

    /// Returns "node 3" if that name is at this position, and null otherwise.
    name_at(x, y) {
        const number = Math.floor((y - this.top) / this.lane) + 1;
        return x < gutter && this.model.nodes[number - 1] ? "node " + number : null;
    }

    /// Returns the row drawn at this position, or null.
    at(x, y) {
        if (x < gutter) {
            return null;
        }
        let best = null;
        let least = 8;
        const consider = (distance, row) => {
            if (distance < least) {
                least = distance;
                best = row;
            }
        };
        for (const node of this.model.nodes) {
            if (Math.abs(y - this.y(node.number)) < 10) {
                for (const mark of node.marks) {
                    // If several marks are close together, the more important one wins.
                    consider(Math.abs(x - this.x(mark.at)) + 3 - mark_order.indexOf(mark.what) / 5, mark.row);
                }
            }
        }
        this.model.links.forEach((link, index) => {
            if (Math.abs(y - this.link_y(index) - link_height / 2) < link_height / 2) {
                link.marks.forEach(mark => consider(Math.abs(x - this.x(mark.at)), mark.row));
            }
        });
        if (y < this.top) {
            this.note_places.forEach(({row, left, right}) => consider(Math.max(left - x, x - right, 0), row));
        }
        if (best === null && y > this.top && y < this.links_top) {
            least = 5;
            this.model.messages.for_each_between(this.time(x - 5), this.time(x + 5), place => {
                const [x1, y1, x2, y2] = this.ends_of(place);
                const squared = (x2 - x1) ** 2 + (y2 - y1) ** 2 || 1;
                const along = Math.max(0, Math.min(1, ((x - x1) * (x2 - x1) + (y - y1) * (y2 - y1)) / squared));
                consider(Math.hypot(x - x1 - along * (x2 - x1), y - y1 - along * (y2 - y1)),
                    this.model.messages.row[place]);
            });
        }
        return best;
    }
}

/// Draws a summary of the whole run: the number of messages over time, the faults, and the visible part.
function draw_overview(canvas, model, drawing) {
    const colour = read_colours();
    const scale = window.devicePixelRatio || 1;
    const [width, height] = [canvas.clientWidth, canvas.clientHeight];
    canvas.width = Math.round(width * scale);
    canvas.height = Math.round(height * scale);
    const pen = canvas.getContext("2d");
    pen.setTransform(scale, 0, 0, scale, 0, 0);
    const x = time => gutter + time / model.end * (width - gutter);
    if (model.calm !== null) {
        pen.fillStyle = colour.stormy;
        pen.fillRect(gutter, 0, x(model.calm) - gutter, height);
    }
    const columns = model.messages.sent_in(Math.ceil((width - gutter) / 2), model.end);
    const most = Math.max(1, ...columns);
    pen.fillStyle = colour.message;
    pen.globalAlpha = 0.45;
    columns.forEach((count, index) => {
        const tall = Math.sqrt(count / most) * (height - 10);
        pen.fillRect(gutter + index * 2, height - tall, 1.5, tall);
    });
    pen.globalAlpha = 1;
    const spans = [...model.links, ...model.nodes].flatMap(of => of.spans);
    for (const span of spans) {
        pen.fillStyle = colour[{killed: "bad", "lost power": "bad", cut: "cut"}[span.what] ?? "delayed"];
        pen.fillRect(x(span.from), 1, Math.max(1.5, x(span.until) - x(span.from)), 3);
    }
    if (model.calm !== null) {
        pen.fillStyle = colour.calm;
        pen.fillRect(x(model.calm), 0, 1, height);
    }
    pen.fillStyle = colour.muted;
    pen.font = "11px " + colour.text;
    pen.textBaseline = "middle";
    pen.fillText("all", 16, height / 2);
    pen.strokeStyle = colour.accent;
    pen.lineWidth = 1.5;
    const left = x(drawing.from);
    pen.strokeRect(left + 0.75, 0.75, Math.max(3, Math.min(x(drawing.until), width) - left - 1.5), height - 1.5);
}
