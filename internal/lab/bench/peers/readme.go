package main

import (
	"fmt"
	"path/filepath"
	"strings"
)

// figure is a cell of a table of docs/benchmarks.md.
type figure struct {
	row    string
	column column
}

// comparison is a row of the README's table. Both of its figures are from one table.
type comparison struct {
	title         string
	table         string
	ours, theirs  figure
	peer          string
	lowerIsBetter bool
}

const brokenWorkerRow = rightSlots + " | " + brokenWorkerDay

var readmeComparisons = []comparison{
	{
		title: "Time of one small call", table: "calls", peer: "NATS", lowerIsBetter: true,
		ours: figure{submitName, oneCall}, theirs: figure{requestName, oneCall},
	},
	{
		title: "Small calls a second, 1,024 at a time", table: "calls", peer: "NATS",
		ours: figure{submitName, manyCalls}, theirs: figure{requestName, manyCalls},
	},
	{
		title: "Successes if one of four workers is broken, with retries", table: "bad-day", peer: "HAProxy",
		ours:   figure{brokenWorkerRow, column{retryingReparto, percent}},
		theirs: figure{brokenWorkerRow, column{tunedHAProxy, percent}},
	},
	{
		title: "Delay of a streamed piece, 200 streams at a time", table: "streams", peer: "HAProxy", lowerIsBetter: true,
		ours:   figure{streamsRow(manyStreams, handlerName), pieceDelay},
		theirs: figure{streamsRow(manyStreams, haproxyName), pieceDelay},
	},
	{
		title: "Requests a second to an HTTP server", table: "requests", peer: "HAProxy",
		ours: figure{forwardName, replyRate}, theirs: figure{haproxyName, replyRate},
	},
	{
		title: "Jobs a second on PostgreSQL, enqueued in bulk", table: "jobs", peer: "River",
		ours: figure{ourBulk, toDone}, theirs: figure{riverBulk, toDone},
	},
}

// line returns the row with the better figure in bold. It returns false if a figure was not measured.
func (c comparison) line(r results) (string, bool) {
	ourValues := r.values[[2]string{c.ours.row, c.ours.column.title}]
	theirValues := r.values[[2]string{c.theirs.row, c.theirs.column.title}]
	if len(ourValues) == 0 || len(theirValues) == 0 {
		return "", false
	}
	ours, theirs := r.cell(c.ours.row, c.ours.column), r.cell(c.theirs.row, c.theirs.column)
	oursIsLower := median(ourValues) < median(theirValues)
	switch {
	case ours == theirs:
	case oursIsLower == c.lowerIsBetter:
		ours = "**" + ours + "**"
	default:
		theirs = "**" + theirs + "**"
	}
	return fmt.Sprintf("| %s | %s | %s: %s |\n", c.title, ours, c.peer, theirs), true
}

// readmeTable returns the README's table from the results of one run, which are by the name of their table. It returns
// false if the run lacks a figure, so that the README never mixes the figures of several runs.
func readmeTable(run map[string]results, hardware string) (string, bool) {
	var text strings.Builder
	text.WriteString("| | Reparto | other system |\n|---|---|---|\n")
	for _, c := range readmeComparisons {
		line, isMeasured := c.line(run[c.table])
		if !isMeasured {
			return "", false
		}
		text.WriteString(line)
	}
	fmt.Fprintf(&text, "\nThe better figure is bold. Callers, servers and workers share %s.\n", hardware)
	return text.String(), true
}

// unaryReadmeTable returns the README's line for gRPC from the shares of the table of unary calls. It returns false if
// a figure was not measured.
func unaryReadmeTable(r results) (string, bool) {
	line := "| gRPC calls a second, 64 at a time, as a share of the best proxy's |"
	for _, name := range []string{noFrontName, plainStubName, streamStubName} {
		if len(r.values[[2]string{name, someCallers.title}]) == 0 {
			return "", false
		}
		line += " " + r.cell(name, someCallers) + " |"
	}
	head := fmt.Sprintf("| | no proxy | %s | %s |\n|---|---|---|---|\n", plainStubName, streamStubName)
	note := fmt.Sprintf("The better of HAProxy and Nginx has 1.00, which is %s calls a second on %s.",
		r.cell(bestBaseline, someCallers), r.hardware)
	return head + line + "\n\n" + note + "\n", true
}

// publishReadme writes a table between the README's markers that have this name, in the repository at root.
func publishReadme(root, name, table string) error {
	return rewrite(filepath.Join(root, "README.md"), func(page string) (string, error) {
		return replaced(page, name, table)
	})
}
