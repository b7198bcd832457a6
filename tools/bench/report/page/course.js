"use strict";
// The timeline of a run. Its panels show the throughput of each interval, the latency, and the traffic of a cluster.

/// If a run has more intervals than this, they are grouped. A line shows each group's median, and a band its range.
const steps_max = 300;

const rate_of = interval => interval.messages_per_s;

class time_chart {
    constructor({workload, unit, intervals, options}) {
        this.intervals = intervals;
        this.end = intervals[intervals.length - 1].to_s;
        this.stops = intervals.map((_, index) => index);
        this.first = 0;
        this.panels = [workload === "stream" ?
            {its: "rate", title: "Data per second", value: each => each.bits_per_s, words: in_bits} :
            {its: "rate", title: capital(unit) + " per second", value: rate_of, words: in_count}];
        // Workloads in `courses` (words.js) take one sample per round: too few for per-interval percentiles.
        if (!courses[workload] && intervals.some(each => each.p99_us)) {
            this.panels.push({its: "latency", title: in_percent(0.99) + " took at most", words: in_time,
                // An interval without replies has no latency.
                value: each => each.p99_us || undefined});
        }
        if (intervals.some(each => each.bytes_per_delivery)) {
            this.panels.push({its: "rate", title: "Bytes per delivery", words: in_count,
                value: each => each.bytes_per_delivery});
        }
        for (const panel of this.panels) {
            const values = intervals.map(panel.value).filter(value => value !== undefined);
            panel.low = Math.min(...values);
            panel.high = Math.max(...values);
            // In an open loop, the chart extends to the planned rate. A line below that rate means late messages.
            panel.limit = Math.max(panel.high, panel.value === rate_of ? options.rate : 0);
            panel.note = in_range(panel.words(panel.low), panel.words(panel.high));
        }
    }

    draw(width, stretch) {
        this.height = stretch * (width < 600 ? 100 : 120);
        this.right = width - 6;
        for (const panel of this.panels) {
            panel.axis = axis_of(panel.its === "rate" ? 0 : panel.low, panel.limit, 4);
            panel.y_of = scale_of(panel.axis, this.height, 8);
        }
        this.left = 8 + width_of(this.panels.flatMap(({axis, words}) => axis.ticks.map(words)));
        this.x_of = scale_of({from: 0, to: this.end}, this.left, this.right);
        const last = this.panels[this.panels.length - 1];
        return this.panels.map(panel => panel === last ?
            drawing_of(width, this.height + 24, ...this.draw_panel(panel), ...this.draw_times()) :
            drawing_of(width, this.height + 8, ...this.draw_panel(panel)));
    }

    draw_panel({its, axis, words, y_of, value}) {
        const lists = join_intervals(this.intervals, value, steps_max);
        return [...draw_ticks(axis, y_of, words, this.left, this.right), ...lists.flatMap(list => {
            const steps = name => list.flatMap(each =>
                [each.from, each.to].map(time => [this.x_of(time), y_of(each[name])]));
            const [start, end] = [list[0].from, list[list.length - 1].to]
                .map(time => [this.x_of(time), y_of(axis.from)]);
            return [...axis.is_log ? [] : [path_through([start, ...steps("low"), end], "area " + its)],
                path_through([...steps("low"), ...steps("high").reverse()], "band " + its),
                path_through(steps("middle"), "line " + its)];
        })];
    }

    draw_times() {
        const times = times_until(this.end, 0.9 * this.intervals[0].to_s, (this.right - this.left) / 50);
        const [size, unit] = [[3600, "h"], [60, "min"]].find(([size]) => times[1] % size === 0) || [1, "s"];
        const y = this.height + 18;
        // Only the last label has a unit. That label must not extend beyond the chart.
        return times.map((time, index) => index < times.length - 1 ?
            text_at(this.x_of(time), y, "tick middle", in_digits(time / size)) :
            text_at(Math.min(this.x_of(time) + 12, this.right), y, "tick end", together(in_digits(time / size), unit)));
    }

    position_at(x) {
        const time = (x - this.left) / (this.right - this.left) * this.end;
        const found = this.intervals.findIndex(each => each.to_s > time);
        return found < 0 ? this.intervals.length - 1 : found;
    }

    read(index) {
        const each = this.intervals[index];
        return this.panels.map(({value, words, y_of, low}) => ({
            x: this.x_of((each.from_s + each.to_s) / 2), y: y_of(value(each) ?? low), bottom: this.height,
            note: `${value(each) === undefined ? "unknown" : words(value(each))} at ${in_clock(each.from_s)}`}));
    }
}
