"use strict";
// Parts of charts. A chart is drawn anew for each width, so that its text keeps its size.
//
// A chart consists of panels, one above the other, which share the horizontal axis. A reader can choose a position on
// this axis: a percentile, a sample, an interval, a node, or a step. Each chart has these members:
//   panels                [{title, its, note}]; `its` names the colour, and `note` is shown while no position is chosen
//   stops, first          the positions for the keyboard, and the index of the first one
//   draw(width, stretch)  returns an SVG element for each panel; `stretch` is a factor for the usual height
//   position_at(x)        returns the position below the mouse pointer
//   read(position)        returns {x, y, bottom, note} for each panel

function shape(name, attributes, ...content) {
    const made = document.createElementNS("http://www.w3.org/2000/svg", name);
    for (const [key, value] of Object.entries(attributes)) {
        made.setAttribute(key, typeof value === "number" ? Number(value.toFixed(1)) : value);
    }
    made.append(...content);
    return made;
}

const text_at = (x, y, its, text) => shape("text", {x, y, class: its}, text);
const line_between = (x1, y1, x2, y2, its) => shape("line", {x1, y1, x2, y2, class: its});
const dot_at = (x, y, its, r = 4) => shape("circle", {cx: x, cy: y, r, class: "dot " + its});

/// Draws a path through points. The CSS class `its` decides whether the path appears as a line or as an area.
const path_through = (points, its) =>
    shape("path", {d: "M" + points.map(([x, y]) => `${x.toFixed(1)} ${y.toFixed(1)}`).join("L"), class: its});

/// Returns an SVG element that is hidden from screen readers, since its labels repeat the surrounding text.
const drawing_of = (width, height, ...content) =>
    shape("svg", {viewBox: `0 0 ${width} ${height}`, "aria-hidden": "true"}, ...content);

const measure = document.createElement("canvas").getContext("2d");

/// Returns the width of the widest label of an axis.
function width_of(labels) {
    measure.font = "12px " + getComputedStyle(document.body).fontFamily;
    return Math.max(...labels.map(label => measure.measureText(label).width));
}

/// Draws horizontal lines at the ticks of an axis, with labels to their left.
function draw_ticks({ticks}, y_of, words, left, right) {
    return ticks.flatMap(tick => [
        line_between(left, y_of(tick), right, y_of(tick), tick === 0 ? "base" : "grid"),
        text_at(left - 8, y_of(tick) + 4, "tick end", words(tick))]);
}
