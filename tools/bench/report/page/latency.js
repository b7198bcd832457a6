"use strict";
// The charts of all latencies of a run.

/// Latency by percentile. The horizontal axis has equal distances between 90 %, 99 %, 99.9 % and so on.
class percentile_chart {
    constructor(latency) {
        this.latency = latency;
        this.stops = [0, 0.1, 0.25, 0.5, 0.75, 0.9, 0.95, 0.99, 0.995, 0.999, 0.9995, 0.9999, 0.99995, 0.99999]
            .filter(share => share <= latency.end);
        this.first = 3;
        this.last = latency.marks[latency.marks.length - 1][1];
        this.panels = [{its: "latency", note: this.words_of(this.last)}];
    }

    words_of(share) {
        const {latency} = this;
        const mark = latency.marks.find(([, marked]) => marked === share);
        const value = in_time(mark ? latency.value(mark[0]) : latency.at(share));
        const odds = share < 0.9 ? "" : `; one in ${in_digits(1 / (1 - share), 2)} took longer`;
        return `${in_percent(share)} of the ${latency.unit} took at most ${value}${odds}.`;
    }

    draw(width, stretch) {
        const {latency} = this;
        const height = stretch * Math.min(360, 220 + width / 7);
        const high = latency.at(latency.end);
        // The fastest samples are of little interest, but could take up most of a logarithmic axis.
        const low = Math.max(latency.value("min"), latency.value("p50") / 10);
        const axis = axis_of(low, high, 5);
        this.set_scales(axis, low, width, height);
        const is_shown = ([share, value]) => share < latency.end && (!axis.is_log || value >= low);
        const corners = [...latency.corners.filter(is_shown), [latency.end, high]];
        return [drawing_of(width, height,
            ...draw_ticks(axis, this.y_of, in_time, this.left, this.right),
            line_between(this.left, this.bottom, this.right, this.bottom, "base"),
            ...this.has_odds ? [text_at(this.left - 8, this.bottom + 34, "tick end", "slower")] : [],
            ...latency.marks.map(([, share]) =>
                line_between(this.x_of(share), this.y_of(latency.at(share)), this.x_of(share), this.bottom, "grid")),
            path_through(corners.map(([share, value]) => [this.x_of(share), this.y_of(value)]), "line latency"),
            ...latency.marks.flatMap((mark, index) => this.draw_mark(mark, index === 0)))];
    }

    set_scales(axis, low, width, height) {
        const nines = nines_of(this.latency.end);
        const odds_width = width_of([this.odds_of(this.last)]);
        this.left = 8 + width_of([...axis.ticks.map(in_time), "slower"]);
        /// True if there is room for a second row of labels.
        this.has_odds = (width - this.left - odds_width / 2) / nines > odds_width;
        // The label of the last percentile may need room to its right.
        const label_width = this.has_odds ? odds_width : width_of([in_percent(this.last)]);
        this.right = width - (nines - nines_of(this.last) < 0.4 ? label_width / 2 : 6);
        this.bottom = height - (this.has_odds ? 40 : 24);
        const place = scale_of(axis, this.bottom - (axis.is_log ? 24 : 0), 26);
        this.y_of = value => place(axis.is_log ? Math.max(value, low) : value);
        this.x_of = share => this.left + nines_of(share) / nines * (this.right - this.left);
    }

    draw_mark([name, share], is_first) {
        const x = this.x_of(share);
        const y = this.y_of(this.latency.at(share));
        const value = in_time(this.latency.value(name));
        const percent = in_percent(share);
        // The curve rises, so a label fits to the upper left or the lower right of a point.
        return [dot_at(x, y, "latency"),
            is_first ? text_at(x + 6, y + 18, "value", value) : text_at(x - 4, y - 10, "value end", value),
            text_at(x, this.bottom + 18, "tick middle strong",
                this.has_odds || is_first ? percent : percent.split("\u00a0")[0]),
            ...this.has_odds ? [text_at(x, this.bottom + 34, "tick middle", this.odds_of(share))] : []];
    }

    odds_of(share) {
        return `1 in ${in_count(1 / (1 - share))}`;
    }

    position_at(x) {
        const {marks, end} = this.latency;
        const near = marks.find(([, share]) => Math.abs(this.x_of(share) - x) < 6);
        const part = (x - this.left) / (this.right - this.left);
        return near ? near[1] : share_of(Math.min(Math.max(part, 0), 1) * nines_of(end));
    }

    read(share) {
        const y = this.y_of(this.latency.at(share));
        return [{x: this.x_of(share), y, bottom: this.bottom, note: this.words_of(share)}];
    }
}

/// A dot for each sample, for runs with too few samples for percentiles.
class sample_chart {
    constructor(latency) {
        this.latency = latency;
        this.samples = latency.samples;
        this.stops = this.samples.map((_, index) => index);
        this.first = 0;
        this.panels = [{its: "latency", note: `Each dot is one of the ${this.samples.length} ${latency.unit}.`}];
    }

    draw(width) {
        const [fastest, slowest] = ["min", "max"].map(name => in_time(this.latency.value(name)));
        const axis = axis_of(0, this.latency.value("max"), Math.min(8, width / 70));
        // Leaves room for a label at each end.
        const x_of = scale_of(axis, width_of([fastest]) + 20, width - width_of([slowest]) - 20);
        const radius = 5;
        this.places = [];
        for (const sample of this.samples) {
            // Dots that would overlap are stacked.
            const below = this.places[this.places.length - 1];
            const is_stacked = below && x_of(sample) - below.x < 2 * radius;
            this.places.push({x: is_stacked ? below.x : x_of(sample), level: is_stacked ? below.level + 1 : 0});
        }
        const bottom = 14 + 2 * radius * (1 + Math.max(...this.places.map(({level}) => level)));
        this.places = this.places.map(({x, level}) => ({x, y: bottom - 3 - radius * (1 + 2 * level), bottom}));
        return [drawing_of(width, bottom + 24, line_between(x_of(0), bottom, width, bottom, "base"),
            ...this.places.map(({x, y}) => dot_at(x, y, "latency", radius)),
            text_at(this.places[0].x - 10, bottom - 4, "value end", fastest),
            text_at(this.places[this.places.length - 1].x + 10, bottom - 4, "value", slowest),
            ...axis.ticks.map(tick => text_at(x_of(tick), bottom + 18, "tick middle", in_time(tick))))];
    }

    position_at(x) {
        const distances = this.places.map(place => Math.abs(place.x - x));
        return distances.indexOf(Math.min(...distances));
    }

    read(index) {
        const rank = `number ${index + 1} of ${this.samples.length}, from the fastest`;
        return [{...this.places[index], note: `${in_time(this.samples[index])}: ${rank}.`}];
    }
}
