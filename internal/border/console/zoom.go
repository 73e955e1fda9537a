package console

import (
	"fmt"
	"net/url"
	"strings"
	"time"
)

// zoomed returns the part of a run that the page's address asks for, or else the whole.
func (rq request) zoomed(whole stretch) stretch {
	first, second, _ := strings.Cut(rq.r.FormValue("zoom"), "-")
	from, badFrom := time.ParseDuration(first)
	to, badTo := time.ParseDuration(second)
	if part := (stretch{from, min(to, whole.to)}); badFrom == nil && badTo == nil && part.length() > 0 {
		return part
	}
	return whole
}

// zoomPath returns this page with a timeline of a part of the run.
func (rq request) zoomPath(part, whole stretch) string {
	from := max(part.from, 0).Truncate(time.Millisecond)
	to := max(part.to, from).Truncate(time.Millisecond) + time.Millisecond
	if from == 0 && to >= whole.to {
		return rq.timelinePath("zoom", "")
	}
	return rq.timelinePath("zoom", from.String()+"-"+to.String())
}

// timelinePath returns this page with another value of one parameter of its timeline; "" removes it.
func (rq request) timelinePath(name, value string) string {
	query := url.Values{}
	for _, kept := range []string{"unfold", "graph", "zoom", "waits"} {
		if old := rq.r.FormValue(kept); old != "" && kept != name {
			query.Set(kept, old)
		}
	}
	if value != "" {
		query.Set(name, value)
	}
	return rq.r.URL.EscapedPath() + "?" + query.Encode() + "#timeline"
}

// zoomLinks returns the links that change what an axis shows.
func (p *page) zoomLinks(a *axis, whole stretch) (all []link) {
	add := func(word string, offered bool, part stretch) {
		if offered {
			all = append(all, link{Name: p.T[word], Path: p.zoomPath(part, whole)})
		}
	}
	half := a.length() / 2
	add("ZoomIn", half > time.Millisecond, stretch{a.at(25), a.at(75)})
	add("ZoomOut", a.stretch != whole, stretch{a.from - half, a.to + half})
	earlier := min(half, a.from)
	add("Earlier", earlier > 0, stretch{a.from - earlier, a.to - earlier})
	later := min(half, whole.to-a.to)
	add("Later", later > 0, stretch{a.from + later, a.to + later})
	add("WholeRun", a.stretch != whole, whole)
	if len(a.gaps) > 0 {
		all = append(all, link{Name: p.T["TrueScale"], Path: p.timelinePath("waits", "whole")})
	} else if p.r.FormValue("waits") != "" {
		all = append(all, link{Name: p.T["ShortenWaits"], Path: p.timelinePath("waits", "")})
	}
	return all
}

// labelWidth is the room that a label of an axis needs on a phone, in percent.
const labelWidth = 12

// ticks returns the labels of an axis: times since its start, or the lengths of the waits that it shortens.
func (lc locale) ticks(a *axis) (all []tick) {
	if len(a.gaps) == 0 {
		step := roundUpTime(max(a.length(), time.Millisecond) / 5)
		for at := time.Duration(0); a.x(a.from+at) < 100-labelWidth; at += step {
			all = append(all, tick{percent(a.x(a.from + at)), lc.duration(at)})
		}
		all[0].Label = "0"
		return all
	}
	free := 0.0
	for _, g := range a.gaps {
		if x := min(max(a.x(g.from)+a.gapWidth/2, labelWidth/2), 100-labelWidth/2); x >= free {
			all = append(all, tick{percent(x), lc.duration(g.length())})
			free = x + labelWidth
		}
	}
	return all
}

// gapsShape returns the path of an SVG that covers the gaps of an axis, in a box of 100 by 1.
func gapsShape(a *axis) string {
	var shape strings.Builder
	for _, g := range a.gaps {
		fmt.Fprintf(&shape, "M%.2f 0h%.2fv1h-%.2fz", a.x(g.from), a.gapWidth, a.gapWidth)
	}
	return shape.String()
}
