"use strict";
// The nodes of a cluster side by side, so that a slow or expensive one stands out.

class node_chart {
    constructor(nodes) {
        this.nodes = nodes;
        this.stops = nodes.map((_, index) => index);
        this.first = 0;
        // A node that has received no write has neither a latency nor deliveries.
        this.panels = [
            {its: "latency", title: in_percent(0.99) + " arrived within", words: in_time,
                value: each => each.latency_us?.p99},
            {its: "rate", title: "Bytes per delivery", words: in_count, value: each => each.bytes_per_delivery},
            {its: "rate", title: "CPU time per write", words: in_time, value: each => each.cpu_us_per_message},
        ].filter(({value}) => nodes.some(value));
        for (const panel of this.panels) {
            const values = nodes.map(panel.value).filter(value => value !== undefined);
            panel.axis = axis_of(0, Math.max(...values), 4);
            panel.note = in_range(panel.words(Math.min(...values)), panel.words(Math.max(...values)));
        }
    }

    draw(width, stretch) {
        this.height = stretch * 100;
        this.left = 8 + width_of(this.panels.flatMap(({axis, words}) => axis.ticks.map(words)));
        this.right = width - 12;
        this.step = (this.right - this.left) / this.nodes.length;
        const label_step = [1, 2, 5, 10].find(nodes => nodes * this.step >= 30) ?? 20;
        return this.panels.map(panel => {
            panel.y_of = scale_of(panel.axis, this.height, 8);
            return drawing_of(width, this.height + 24,
                ...draw_ticks(panel.axis, panel.y_of, panel.words, this.left, this.right),
                ...this.stops.flatMap(index => this.draw_bar(panel, index)),
                ...this.stops.filter(index => (index + 1) % label_step === 0).map(index =>
                    text_at(this.x_of(index), this.height + 18, "tick middle", String(index + 1))));
        });
    }

    draw_bar({its, value, y_of}, index) {
        const found = value(this.nodes[index]);
        const width = Math.min(48, 0.7 * this.step);
        return found === undefined ? [] : [shape("rect",
            {x: this.x_of(index) - width / 2, y: y_of(found), width, height: y_of(0) - y_of(found), class: "bar " + its})];
    }

    x_of(index) {
        return this.left + (index + 0.5) * this.step;
    }

    position_at(x) {
        return Math.min(Math.max(Math.floor((x - this.left) / this.step), 0), this.nodes.length - 1);
    }

    read(index) {
        const node = this.nodes[index];
        return this.panels.map(({value, words, y_of}) => ({
            x: this.x_of(index), y: y_of(value(node) ?? 0), bottom: this.height,
            note: `${value(node) === undefined ? "unknown" : words(value(node))} at ${node.address}`}));
    }
}
