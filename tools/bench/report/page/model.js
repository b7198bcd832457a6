"use strict";
// The latencies of a run, its intervals, and the scales of the charts.

/// The percentiles marked on the page, each as [name, share of all samples].
const usual_percentiles = [["p50", 0.5], ["p90", 0.9], ["p99", 0.99], ["p99.9", 0.999], ["p99.99", 0.9999],
    ["p99.999", 0.99999]];
/// A percentile is shown only if at least this many samples are slower.
const slower_samples_min = 10;
/// If there are fewer samples than this, the page shows each sample instead of percentiles.
const curve_samples_min = 100;
/// Latencies from neighbouring buckets of the histogram differ by at most this factor.
const bucket_ratio = 1 + 1 / 16;

/// The position of a share on the percentile axis: 0 for 0 %, 1 for 90 %, 2 for 99 % and so on.
const nines_of = share => -Math.log10(1 - share);
const share_of = nines => 1 - 10 ** -nines;

class latency_model {
    constructor({workload, unit, latency_us, histogram_ns}) {
        /// The plural noun for the samples, such as "rounds".
        this.unit = courses[workload] ? "rounds" : unit;
        this.summary = latency_us;
        this.buckets = histogram_ns;
        this.count = histogram_ns.reduce((sum, [, count]) => sum + count, 0);
        this.corners = this.find_corners();
        this.marks = usual_percentiles.filter(([, share]) => this.count * (1 - share) >= slower_samples_min - 1e-6);
        /// The share of samples at which the curve ends.
        this.end = Math.min(share_of(5), 1 - slower_samples_min / this.count);
    }

    /// Returns the corners of the curve: [share of samples, µs].
    find_corners() {
        const corners = [[0, this.summary.min]];
        let seen = 0;
        let previous = this.summary.min;
        for (const [end, count] of this.buckets) {
            const latency = Math.min(end / 1e3, this.summary.max);
            if (latency > previous * bucket_ratio) {
                // No sample is between the two buckets, so the curve jumps.
                corners.push([seen / this.count, latency / (1 + 1 / 32)]);
            }
            seen += count;
            corners.push([seen / this.count, latency]);
            previous = latency;
        }
        return corners;
    }

    /// Returns the latency of each sample, ascending.
    get samples() {
        return this.buckets.flatMap(([end, count]) => Array(count).fill(Math.min(end / 1e3, this.summary.max)));
    }

    /// Returns the latency named p50, p99, max and so on.
    value(name) {
        return this.summary[name];
    }

    /// Returns the latency at the quantile `share` (0 to 1), interpolated along the curve.
    at(share) {
        const next = this.corners.findIndex(([until]) => until >= share);
        const [right, high] = this.corners[next];
        const [left, low] = this.corners[Math.max(next - 1, 0)];
        const width = Math.min(nines_of(right), nines_of(share) + 1) - nines_of(left);
        return width > 0 ? low + (high - low) * (nines_of(share) - nines_of(left)) / width : high;
    }
}

/// Returns a function that maps `from`..`to` to the pixels `start`..`end`.
function scale_of({from, to, is_log}, start, end) {
    const place = is_log ? Math.log : value => value;
    return value => start + (place(value) - place(from)) / (place(to) - place(from)) * (end - start);
}

/// Returns the range and the ticks of an axis for numbers from `low` to `high`. If `high` is many times `low`, the axis
/// is logarithmic. Otherwise it begins at 0.
function axis_of(low, high, ticks_max) {
    const is_log = low > 0 && high / low > 8;
    const limit = (high || 1) * (is_log ? 1.12 : 1.04);
    const ticks = is_log ? log_ticks(low, limit, ticks_max) : linear_ticks(limit, ticks_max);
    return {from: is_log ? low : 0, to: Math.max(high, ticks[ticks.length - 1]), is_log, ticks};
}

function linear_ticks(high, count_max) {
    const power = 10 ** Math.floor(Math.log10(high / count_max));
    const step = [1, 2, 5, 10, 20].map(factor => factor * power).find(step => high / step <= count_max);
    return Array.from({length: Math.floor(high / step) + 1}, (_, index) => index * step);
}

function log_ticks(low, high, count_max) {
    const powers = [];
    for (let power = Math.floor(Math.log10(low)); power <= Math.log10(high); ++power) {
        powers.push(10 ** power);
    }
    const choices = [[1, 2, 5], [1, 3], [1]].map(factors =>
        powers.flatMap(power => factors.map(factor => factor * power)).filter(tick => tick >= low && tick <= high));
    return choices.find(ticks => ticks.length <= count_max) || choices[2];
}

/// Returns the ticks of a time axis from 0 to `end` seconds: round numbers at least `step_min` apart.
function times_until(end, step_min, count_max) {
    const step = [0.1, 0.2, 0.5, 1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 14400, 43200, 86400]
        .find(step => step >= step_min && end / step <= count_max) || end;
    return Array.from({length: Math.floor(end / step + 1e-9) + 1}, (_, index) => index * step);
}

/// Merges neighbouring intervals into at most `count_max` groups of the form {from, to, low, middle, high}. A group
/// without any value is a gap. Returns one list for each stretch between gaps.
function join_intervals(intervals, value_of, count_max) {
    const size = Math.ceil(intervals.length / count_max);
    const lists = [[]];
    for (let first = 0; first < intervals.length; first += size) {
        const some = intervals.slice(first, first + size);
        const values = some.map(value_of).filter(value => value !== undefined).sort((a, b) => a - b);
        if (values.length) {
            lists[lists.length - 1].push({from: some[0].from_s, to: some[some.length - 1].to_s,
                low: values[0], middle: values[values.length >> 1], high: values[values.length - 1]});
        } else {
            lists.push([]);
        }
    }
    return lists.filter(list => list.length);
}
