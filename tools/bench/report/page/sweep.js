"use strict";
// The steps of a sweep: latency against throughput, in the order of their rates.

class sweep_chart {
    constructor({sweep, unit, options}) {
        this.unit = unit;
        this.limit = sweep.p99_limit_us;
        // A logarithmic axis has no place for a step in which nothing arrived.
        this.steps = sweep.steps.filter(step => step.totals.messages > 0);
        this.stops = this.steps.map((_, index) => index);
        this.first = Math.max(this.steps.findIndex(step => step.rate === options.rate), 0);
        this.panels = [{its: "latency", note: this.words_of(this.steps[this.first])}];
    }

    words_of({rate, totals, latency_us, is_overloaded}) {
        return `${in_count(totals.messages_per_s)} ${this.unit} per second with -b ${rate}` +
            `${is_overloaded ? " (overloaded)" : ""}: median ${in_time(latency_us.p50)}, p99 ${in_time(latency_us.p99)}.`;
    }

    draw(width, stretch) {
        const height = stretch * Math.min(380, 240 + width / 7);
        const rates = this.steps.map(step => step.totals.messages_per_s);
        const times = [this.limit, ...this.steps.flatMap(({latency_us}) => [latency_us.p50, latency_us.p99])];
        const y_axis = axis_of(Math.min(...times) / 1.5, Math.max(...times), 7);
        const left = 8 + width_of(y_axis.ticks.map(in_time));
        const right = width - 24;
        const x_axis = axis_of(Math.min(...rates) / 1.3, Math.max(...rates), (right - left) / 70);
        const x_of = scale_of(x_axis, left, right);
        const y_of = scale_of(y_axis, this.bottom = height - 42, 16);
        const points_of = name => this.steps.map((step, index) => [x_of(rates[index]), y_of(step.latency_us[name])]);
        this.points = points_of("p99");
        const in_short = rate => rate.toLocaleString("en", {notation: "compact"});
        return [drawing_of(width, height,
            ...draw_ticks(y_axis, y_of, in_time, left, right),
            line_between(left, this.bottom, right, this.bottom, "base"),
            ...x_axis.ticks.map(tick => text_at(x_of(tick), this.bottom + 18, "tick middle", in_short(tick))),
            text_at(right, this.bottom + 36, "tick end", `${this.unit}/s`),
            line_between(left, y_of(this.limit), right, y_of(this.limit), "limit"),
            ...[["p50", "rate"], ["p99", "latency"]].flatMap(([name, its]) => [
                path_through(points_of(name), "line " + its), ...points_of(name).map(([x, y]) => dot_at(x, y, its))]),
            ...this.steps[this.first].meets_limit ? [dot_at(...this.points[this.first], "best", 8)] : [],
            text_at(left, this.bottom + 36, "key latency", "● p99"),
            text_at(left + 50, this.bottom + 36, "key rate", "● median"),
            text_at(left + 124, this.bottom + 36, "tick", "- - limit"))];
    }

    position_at(x) {
        const distances = this.points.map(([place]) => Math.abs(place - x));
        return distances.indexOf(Math.min(...distances));
    }

    read(index) {
        const [x, y] = this.points[index];
        return [{x, y, bottom: this.bottom, note: this.words_of(this.steps[index])}];
    }
}
