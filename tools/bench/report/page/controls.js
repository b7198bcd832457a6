"use strict";
// Fills the page, and lets readers find exact values in the charts with the mouse, a finger or the keyboard.

/// The width in pixels of a chart printed on A4, given the margins and the zoom of page.css.
const print_width = 860;

const element = id => document.getElementById(id);

function make(name, properties, ...content) {
    const made = Object.assign(document.createElement(name), properties);
    made.append(...content);
    return made;
}

/// Shows a chart, redraws it when its width changes, and shows the values at the position that the reader chooses.
class chart_frame {
    constructor(section, chart, title, remark) {
        section.querySelector("h2").textContent = title;
        section.querySelector(".small").textContent = remark;
        const frame = section.querySelector(".chart");
        this.chart = chart;
        this.position = null;
        this.panels = chart.panels.map(({its, title, note}) => {
            const words = make("span", {}, note);
            const heading = make("p", {}, ...title ? [make("strong", {className: its}, title), " "] : [], words);
            return {its, note, words, heading, drawing: shape("svg", {}), reading: []};
        });
        // The slider is invisible. It makes the chart accessible to the Tab key and to screen readers.
        this.slider = make("input",
            {type: "range", min: 0, max: chart.stops.length - 1, value: chart.first, ariaLabel: title});
        this.slider.oninput = this.slider.onfocus = () => this.choose(chart.stops[this.slider.value]);
        this.slider.onblur = () => this.choose(null);
        // After a touch, the values stay until the reader touches something else.
        frame.onpointerleave = event => event.pointerType === "touch" || this.choose(null);
        document.addEventListener("pointerdown", event => frame.contains(event.target) || this.choose(null));
        frame.onpointermove = frame.onpointerdown = event =>
            this.choose(chart.position_at(event.clientX - frame.getBoundingClientRect().left));
        frame.append(this.slider, ...this.panels.flatMap(({heading, drawing}) => [heading, drawing]));
        // The width may be 0 when the window is still opening.
        const fit = () => this.draw(Math.max(frame.clientWidth, 200));
        new ResizeObserver(fit).observe(frame);
        window.addEventListener("beforeprint", () => this.draw(print_width, 0.7));
        window.addEventListener("afterprint", fit);
    }

    draw(width, stretch = 1) {
        if (width !== this.width) {
            this.width = width;
            this.chart.draw(width, stretch).forEach((drawing, index) => {
                this.panels[index].drawing.replaceWith(drawing);
                this.panels[index].drawing = drawing;
            });
            this.choose(this.position);
        }
    }

    /// Shows the values at `position`, or a summary if `position` is null.
    choose(position) {
        this.position = position;
        const found = position === null ? [] : this.chart.read(position);
        this.panels.forEach(({its, note, words, drawing, reading}, index) => {
            reading.splice(0).forEach(each => each.remove());
            words.textContent = found[index]?.note ?? note;
            if (found[index]) {
                const {x, y, bottom} = found[index];
                reading.push(line_between(x, 0, x, bottom, "rule"), dot_at(x, y, its, 6));
                // The line is behind the labels, and the dot is in front of the curve.
                drawing.prepend(reading[0]);
                drawing.append(reading[1]);
            }
        });
        this.slider.ariaValueText = this.panels.map(({heading}) => heading.textContent).join(", ");
    }
}

function figures_of({totals, client, server, unit, lateness_us}, latency) {
    const figures = totals.missing ? [["did not arrive", in_count(totals.missing)]] : [];
    if (latency?.count > 1) {
        figures.push(["median", in_time(latency.value("p50"))]);
        if (latency.marks.some(([name]) => name === "p99.9")) {
            figures.push(["99.9th percentile", in_time(latency.value("p99.9"))]);
        }
        figures.push(["slowest", in_time(latency.value("max"))]);
    }
    if (latency) {
        figures.push(["payload", in_bits(totals.bits_per_s)]);
    }
    if (totals.overwritten) {
        figures.push(["overwritten per second", in_count(totals.overwritten / totals.seconds)]);
    }
    if (lateness_us) {
        figures.push(["sender's own lateness, p99", in_time(lateness_us.p99)]);
    }
    if (totals.bytes_per_delivery) {
        figures.push(["per delivery", in_bytes(totals.bytes_per_delivery)]);
    }
    for (const [name, side] of figures.length < 3 ? [["client", client], ["server", server]] : []) {
        if (side?.cpu_us_per_message) {
            figures.push([`${name} CPU per ${singular(unit)}`, in_time(side.cpu_us_per_message)]);
        }
    }
    return figures;
}

function machines_of({client, server, unit, nodes}) {
    const sides = nodes ? [["All nodes", server]] : [["Client", client], ["Server", server]].filter(([, side]) => side);
    const row = (name, key, words) => sides.some(([, side]) => side[key] !== undefined) ?
        [make("tr", {}, make("th", {scope: "row"}, name), ...sides.map(([, side]) =>
            make("td", {}, side[key] === undefined ? "unknown" : words(side[key]))))] : [];
    return [
        make("thead", {}, make("tr", {}, make("td", {}), ...sides.map(([name]) => make("th", {scope: "col"}, name)))),
        make("tbody", {}, ...row("CPU", "cpu", String), ...row("Cores", "cores", String),
            ...row("Kernel", "kernel", String), ...row("I/O driver", "driver", String),
            ...row("TCP retransmissions", "retransmissions", in_count)),
        make("tbody", {},
            make("tr", {}, make("th", {scope: "rowgroup", colSpan: sides.length + 1}, "Per " + singular(unit))),
            ...row("CPU time", "cpu_us_per_message", in_time), ...row("Sent", "sent_bytes_per_message", in_bytes),
            ...row("Received", "received_bytes_per_message", in_bytes))];
}

function fill_charts(run, latency) {
    element("sweep").hidden = !run.sweep?.steps.some(step => step.totals.messages > 0);
    if (!element("sweep").hidden) {
        new chart_frame(element("sweep"), new sweep_chart(run), "Latency against throughput",
            "Each pair of dots is a test at another rate. A ring marks the highest throughput that meets the limit.");
    }
    const [all, course] = [element("latency"), element("course")];
    all.hidden = !(latency?.count > 1);
    course.hidden = !(run.intervals?.length > 1);
    if (latency?.count >= curve_samples_min) {
        const samples = `${in_count(latency.count)} ${latency.unit}`;
        new chart_frame(all, new percentile_chart(latency), "Latency by percentile", latency.end < share_of(5) ?
            `The curve ends where only ${slower_samples_min} of ${samples} were slower: too few to tell more.` : "");
    } else if (!all.hidden) {
        new chart_frame(all, new sample_chart(latency), "Latency", "");
    }
    if (!course.hidden) {
        new chart_frame(course, new time_chart(run), "Over time", run.intervals.length > steps_max ?
            "Lines are medians of neighbouring intervals, and shades span their lowest and highest values." : "");
    }
    element("nodes").hidden = !run.totals.deliveries;
    if (run.totals.deliveries) {
        new chart_frame(element("nodes"), new node_chart(run.nodes), "By node",
            "Nodes are numbered in the order of their addresses at the top of the page.");
    }
}

function fill_page(run) {
    const latency = run.histogram_ns?.length ? new latency_model(run) : null;
    element("headline").append(...headline_of(run, latency).map(clause => make("span", {}, ...clause.map(piece =>
        Array.isArray(piece) ? make("span", {className: piece[1]}, piece[0]) : piece))));
    document.title = `${run.workload}: ${element("headline").textContent}`;
    const started = new Date(run.started)
        .toLocaleString("en-GB", {dateStyle: "medium", timeStyle: "short", timeZone: "UTC"});
    element("what").textContent = `${run.workload} to ${run.target.replaceAll(",", ", ")}, ${started} UTC`;
    const step = run.sweep ? `The sweep had ${count_of(run.sweep.steps.length, "test")}; this page details one. ` : "";
    element("options").textContent = step + options_of(run, latency) + (run.settings ? ` ${run.settings}` : "");
    element("figures").append(...figures_of(run, latency).map(([name, value]) =>
        make("div", {}, make("dt", {}, name), make("dd", {}, value))));
    fill_charts(run, latency);
    element("machines").append(...machines_of(run));
    element("method").append(...method_of(run, latency).map(text => make("p", {}, text)));
    element("data").href = URL.createObjectURL(new Blob([element("run").textContent], {type: "application/json"}));
}

fill_page(JSON.parse(element("run").textContent));
