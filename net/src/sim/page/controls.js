"use strict";
// The controls around the diagram, and the handling of mouse and keyboard.

const row_height = 20;
/// Maximum height of the list in pixels. Browsers do not support taller elements.
const list_height_max = 15e6;

const element = id => document.getElementById(id);

function show_heading({heading, messages, nodes, calm, end, faults}) {
    document.title = heading.title + (heading.verdict ? ": red" : "");
    element("title").textContent = heading.title;
    element("title").hidden = !heading.verdict;
    element("verdict").textContent = heading.verdict || heading.title;
    element("verdict").className = heading.verdict ? "bad" : "";
    element("about").textContent = heading.about;
    element("replay").hidden = !heading.replay;
    const command = element("replay").querySelector("code");
    command.textContent = heading.replay;
    element("replay").querySelector("button").onclick = event => {
        // If the browser denies access to the clipboard, the user can copy the selection.
        getSelection().selectAllChildren(command);
        navigator.clipboard?.writeText(heading.replay).then(() => {
            event.target.textContent = "Copied";
        }, () => {});
    };
    const count = (number, what) => `${number.toLocaleString("en")} ${what}${number === 1 ? "" : "s"}`;
    element("facts").textContent = [count(nodes.length, "node"), `${in_seconds(end, 1e8)} s simulated`,
        count(messages.count, "message"), `${messages.delayed.toLocaleString("en")} delayed`,
        `${messages.lost.toLocaleString("en")} never arrived`,
        count(faults, "fault") + (calm === null ? "" : `, random ones until ${in_seconds(calm, 1e8)} s`)].join(" · ");
}

function show_legend() {
    const colour = read_colours();
    const entries = [["start", colour.lane, "started"], ["cross", colour.bad, "killed, failed"],
        ["power", colour.bad, "lost power"], ["clock", colour.disk, "clock jumped"], ["disk", colour.disk, "disk fault"],
        ["small cross", colour.bad, "connection reset"], ["dot", colour.message, "connected"], ["dot", colour.bad, "broken"],
        ["above", colour.muted, "log"], ["far below", colour.note, "note"], ["below", colour.muted, "file"],
        ["bar", colour.delayed, "paused, slow; link clogged"], ["thread", colour.muted, "connection silenced"],
        ["bar", colour.cut, "link cut (upper half: towards the higher number)"],
        ["line", colour.message, "message"], ["line", colour.delayed, "delayed"], ["line", colour.bad, "never arrives"]];
    element("legend").replaceChildren(...entries.map(([shape, its, words]) => {
        const item = document.createElement("span");
        const canvas = document.createElement("canvas");
        const scale = window.devicePixelRatio || 1;
        canvas.width = 18 * scale;
        canvas.height = 16 * scale;
        canvas.style.width = "18px";
        const pen = canvas.getContext("2d");
        pen.scale(scale, scale);
        if (shape === "bar" || shape === "thread") {
            pen.fillStyle = its;
            pen.fillRect(0, shape === "bar" ? 5 : 7, 18, shape === "bar" ? 6 : 2);
        } else if (shape === "line") {
            draw_line(pen, 0, 13, 18, 3, its, its === colour.message ? 1.25 : 2);
        } else {
            draw_shape(pen, shape, 9, 8, its, colour.paper);
        }
        item.append(canvas, words);
        return item;
    }));
}

/// The list of journal entries. Only visible rows have elements.
class row_list {
    constructor(model, on_select) {
        this.model = model;
        this.on_select = on_select;
        this.selected = null;
        /// The searchable text of each row. Computed lazily, during a search.
        this.searched = [];
        this.list = element("list");
        this.list.onscroll = () => this.draw();
        this.list.onkeydown = event => {
            const step = {ArrowUp: -1, ArrowDown: 1}[event.key];
            const next = this.shown[this.place_of(this.selected) + step];
            if (step && this.selected !== null && next !== undefined) {
                event.preventDefault();
                this.on_select(next);
            }
        };
        this.filter("", false);
    }

    /// Lists the matching rows. Messages that arrived in time are included only if `with_all_messages` is true.
    filter(text, with_all_messages) {
        const wanted = text.trim();
        // A search for "key:1" must not match "key:12". In text copied from the log, columns may be separated by any
        // white space.
        const pattern = new RegExp(wanted.replace(/[^\w\s]/g, "\\$&").replace(/\s+/g, "\\s+")
            .replace(/^(?=\d)/, "(?<!\\d)").replace(/\d$/, "$&(?!\\d)"), "i");
        this.shown = [];
        this.model.rows.forEach((row, index) => {
            if (!with_all_messages && is_message(row) && !this.model.messages.trouble_of(row)) {
                return;
            }
            if (!wanted || pattern.test(this.searched[index] ??= this.model.searched_of(row))) {
                this.shown.push(index);
            }
        });
        element("rows").style.height = Math.min(this.shown.length * row_height, list_height_max) + "px";
        element("found").textContent = this.shown.length.toLocaleString("en") + " entries";
        this.draw();
        return wanted ? this.shown : null;
    }

    /// Rows per pixel of scrolling.
    get rate() {
        return Math.max(1, this.shown.length * row_height / list_height_max) / row_height;
    }

    draw() {
        const first = Math.floor(this.list.scrollTop * this.rate);
        const count = Math.ceil(this.list.clientHeight / row_height) + 1;
        const made = this.shown.slice(first, first + count).map((index, place) => {
            const row = this.model.rows[index];
            const line = document.createElement("div");
            line.className = "row";
            line.classList.toggle("selected", index === this.selected);
            line.classList.toggle("fault", count_faults(row, this.model.calm) > 0);
            if (is_message(row)) {
                line.classList.add(this.model.messages.trouble_of(row) || "ordinary");
            }
            line.style.top = this.list.scrollTop - this.list.scrollTop % row_height + place * row_height + "px";
            for (const text of [in_seconds(row[0]), who_of(row), row[1], this.model.words_of(row).split("\n")[0]]) {
                line.append(Object.assign(document.createElement("span"), {textContent: text}));
            }
            line.onclick = () => this.on_select(index);
            return line;
        });
        element("rows").replaceChildren(...made);
    }

    /// Binary search: returns the position of the first row that satisfies `is(row, index)`, or the end of the list.
    first_that(is) {
        let [low, high] = [0, this.shown.length];
        while (low < high) {
            const middle = (low + high) >> 1;
            if (is(this.model.rows[this.shown[middle]], this.shown[middle])) {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        return low;
    }

    /// Returns the position of a row in the list. If the row is filtered out, returns the position that it would have.
    place_of(index) {
        return this.first_that((row, other) => other >= index);
    }

    begin_at(time) {
        this.list.scrollTop = this.first_that(row => row[0] >= time) / this.rate;
        this.draw();
    }

    /// Selects a row and scrolls to it if it is not visible. A text of several lines is shown in full.
    select(index) {
        this.selected = index;
        const text = index === null ? "" : this.model.words_of(this.model.rows[index]).trim();
        element("whole").hidden = !text.includes("\n");
        element("whole").textContent = text;
        if (index !== null) {
            const below = this.place_of(index) / this.rate - this.list.scrollTop;
            if (below < 0 || below > this.list.clientHeight - row_height) {
                this.list.scrollTop += below - this.list.clientHeight / 2;
            }
        }
        this.draw();
    }
}

class page_controls {
    constructor(model) {
        this.model = model;
        this.drawing = new diagram_drawing(element("diagram"), model);
        this.rows = new row_list(model, index => {
            this.show(index);
            this.select(index);
        });
        this.show_faults();
        this.bind_views();
        this.bind_hand();
        this.bind_overview();
        element("search").oninput = () => this.search();
        element("with-all-messages").onchange = () => this.search();
        window.onresize = () => this.resize();
        matchMedia("(prefers-color-scheme: dark)").onchange = () => this.resize();
        this.resize();
        // The last note usually explains the failure.
        if (model.heading.verdict && model.notes.length) {
            this.rows.select(model.notes[model.notes.length - 1].row);
        }
    }

    search() {
        this.drawing.found = this.rows.filter(element("search").value, element("with-all-messages").checked);
        this.rows.begin_at(this.drawing.found ? 0 : this.drawing.from);
        this.redraw();
    }

    resize() {
        show_legend();
        // The diagram fills the available room up to its preferred height, and scrolls if there is too little room.
        const room = element("room");
        room.style.flexBasis = diagram_drawing.height_of(this.model, 64) + "px";
        const height = Math.max(diagram_drawing.height_of(this.model, 22), room.clientHeight);
        room.style.overflowY = height > room.clientHeight ? "scroll" : "hidden";
        this.drawing.resize(room.clientWidth, height);
        this.rows.draw();
        this.redraw();
    }

    redraw() {
        if (!this.is_due) {
            this.is_due = true;
            requestAnimationFrame(() => {
                this.is_due = false;
                this.drawing.draw();
                draw_overview(element("overview"), this.model, this.drawing);
            });
        }
    }

    // --- The visible part.

    look_at(from, until, list_follows = true) {
        const {end} = this.model;
        const length = Math.max(1e3, Math.min(until - from, end * 1.02));
        const first = Math.max(-0.01 * length, Math.min(from, end + 0.02 * length - length));
        this.drawing.from = first;
        this.drawing.until = first + length;
        if (list_follows) {
            this.rows.begin_at(first);
        }
        this.redraw();
    }

    zoom(factor, around) {
        const {from, until} = this.drawing;
        this.look_at(around - (around - from) * factor, around + (until - around) * factor);
    }

    show_faults() {
        const {calm, end} = this.model;
        this.look_at(0, calm ? Math.min(calm * 1.3, end * 1.02) : end * 1.02);
    }

    bind_views() {
        const {model, drawing} = this;
        const middle = () => (drawing.from + drawing.until) / 2;
        const views = {
            all: () => this.look_at(0, model.end * 1.02),
            faults: () => this.show_faults(),
            end: () => this.look_at(model.end - (drawing.until - drawing.from), model.end * 1.02),
            in: () => this.zoom(0.5, middle()),
            out: () => this.zoom(2, middle()),
        };
        for (const button of document.querySelectorAll("[data-view]")) {
            button.onclick = views[button.dataset.view];
        }
        element("diagram").onkeydown = event => {
            const step = (drawing.until - drawing.from) / 8;
            const keys = {
                "+": views.in, "=": views.in, "-": views.out, "0": views.all,
                "ArrowLeft": () => this.look_at(drawing.from - step, drawing.until - step),
                "ArrowRight": () => this.look_at(drawing.from + step, drawing.until + step),
            };
            if (keys[event.key]) {
                event.preventDefault();
                keys[event.key]();
            }
        };
    }

    bind_hand() {
        const canvas = element("diagram");
        const room = element("room");
        const {drawing} = this;
        /// Pointer position and visible part when the button was pressed.
        let drag = null;
        room.onscroll = () => this.redraw();
        canvas.addEventListener("wheel", event => {
            event.preventDefault();
            if (event.shiftKey || Math.abs(event.deltaX) > Math.abs(event.deltaY)) {
                const by = (event.deltaX || event.deltaY) * drawing.per_pixel;
                this.look_at(drawing.from + by, drawing.until + by);
            } else {
                this.zoom(Math.exp(event.deltaY / 300), drawing.time(event.offsetX));
            }
        }, {passive: false});
        canvas.onpointerdown = event => {
            const {from, until} = drawing;
            drag = {x: event.clientX, y: event.clientY, from, until, top: room.scrollTop, has_moved: false};
            canvas.setPointerCapture(event.pointerId);
        };
        canvas.onpointermove = event => {
            if (!drag) {
                this.hover(drawing.at(event.offsetX, event.offsetY), event);
                return;
            }
            const [right, down] = [event.clientX - drag.x, event.clientY - drag.y];
            drag.has_moved ||= Math.hypot(right, down) > 3;
            if (drag.has_moved) {
                this.hover(null);
                room.scrollTop = drag.top - down;
                this.look_at(drag.from - right * drawing.per_pixel, drag.until - right * drawing.per_pixel);
            }
        };
        canvas.onpointerup = event => {
            if (drag && !drag.has_moved) {
                this.click(event.offsetX, event.offsetY);
            }
            drag = null;
        };
        canvas.onpointercancel = () => {
            drag = null;
        };
        canvas.onpointerleave = () => this.hover(null);
        canvas.ondblclick = event => event.offsetX > gutter && this.zoom(0.25, drawing.time(event.offsetX));
    }

    /// A click on a node's name searches for that node. A second click ends the search.
    click(x, y) {
        const node = this.drawing.name_at(x, y);
        if (node === null) {
            this.select(this.drawing.at(x, y));
        } else {
            element("search").value = element("search").value === node ? "" : node;
            this.search();
        }
    }

    hover(index, event) {
        const tip = element("tip");
        if (index !== this.drawing.hovered) {
            this.drawing.hovered = index;
            this.redraw();
        }
        tip.hidden = index === null;
        if (index !== null) {
            const row = this.model.rows[index];
            const words = this.model.words_of(row).slice(0, 2000);
            tip.textContent = `${in_seconds(row[0])} s   ${who_of(row)}   ${row[1]}\n${words}`.trim();
            const {width, height} = tip.getBoundingClientRect();
            tip.style.left = Math.max(8, Math.min(event.clientX + 14, window.innerWidth - width - 8)) + "px";
            tip.style.top = Math.max(8, Math.min(event.clientY + 16, window.innerHeight - height - 8)) + "px";
        }
    }

    select(index) {
        this.drawing.selected = index;
        this.rows.select(index);
        this.redraw();
    }

    /// Scrolls the diagram to an entry, unless the entry is already visible.
    show(index) {
        const [at] = this.model.rows[index];
        const {from, until} = this.drawing;
        if (at < from || at > until) {
            this.look_at(at - (until - from) / 2, at + (until - from) / 2, false);
        }
    }

    bind_overview() {
        const canvas = element("overview");
        const go = event => {
            if (event.buttons) {
                const half = (this.drawing.until - this.drawing.from) / 2;
                const at = (event.offsetX - gutter) / (canvas.clientWidth - gutter) * this.model.end;
                this.look_at(at - half, at + half);
            }
        };
        canvas.onpointerdown = event => {
            canvas.setPointerCapture(event.pointerId);
            go(event);
        };
        canvas.onpointermove = go;
    }
}

// The journal comes after this script in the page, so it can be read only when the whole page has been parsed.
addEventListener("DOMContentLoaded", () => {
    const model = new journal_model(JSON.parse(element("heading").textContent), read_rows());
    show_heading(model);
    new page_controls(model);
});
