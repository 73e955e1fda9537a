package commands

import (
	"slices"
	"strings"

	"github.com/charmbracelet/x/ansi"
)

// column describes a column of a table.
type column struct {
	head string
	// least is the number of characters to which its texts may be cut; 0: never cut them.
	least int
	// rank orders the columns that may be left out: the highest rank goes first. 0: never
	// leave it out.
	rank int
	// numeric columns of the live view are sorted by value, largest first.
	numeric bool
}

// gap is the number of spaces between columns.
const gap = 2

// table prints rows in columns below their headings. On a terminal, the table is as wide
// as that, unless --wide is given: it lacks empty columns and the less important ones, and
// long texts are cut.
func (c *caller) table(columns []column, rows [][]string) error {
	widths := naturalWidths(columns, rows)
	if c.width > 0 && tableWidth(widths) > c.width {
		for i := range columns {
			if columns[i].rank > 0 && emptyColumn(rows, i) {
				widths[i] = 0
			}
		}
		widths = fit(columns, widths, c.width)
	}
	heads := make([]string, len(columns))
	for i := range columns {
		heads[i] = columns[i].head
	}
	var text strings.Builder
	writeRow(&text, heads, widths)
	for _, row := range rows {
		writeRow(&text, row, widths)
	}
	c.printf("%s", text.String())
	return c.out.failed()
}

func naturalWidths(columns []column, rows [][]string) []int {
	widths := make([]int, len(columns))
	for i := range columns {
		widths[i] = ansi.StringWidth(columns[i].head)
		for _, row := range rows {
			widths[i] = max(widths[i], ansi.StringWidth(row[i]))
		}
	}
	return widths
}

// tableWidth returns a table's width from its column widths; 0 means a hidden column.
func tableWidth(columns []int) int {
	total := -gap
	for _, width := range columns {
		if width > 0 {
			total += width + gap
		}
	}
	return total
}

func emptyColumn(rows [][]string, i int) bool {
	for _, row := range rows {
		if row[i] != "" && row[i] != "-" {
			return false
		}
	}
	return len(rows) > 0
}

// fit returns the widths of columns in a table of at most total characters. 0 leaves a
// column out. It cuts texts before it leaves a column out.
func fit(columns []column, natural []int, total int) []int {
	highest := 0
	for i := range columns {
		highest = max(highest, columns[i].rank)
	}
	for rank := highest; ; rank-- {
		widths := slices.Clone(natural)
		for i := range columns {
			if columns[i].rank > rank {
				widths[i] = 0
			}
		}
		over := tableWidth(widths) - total
		for i := len(columns) - 1; i >= 0 && over > 0; i-- {
			if least := columns[i].least; least > 0 && widths[i] > least {
				cut := min(over, widths[i]-least)
				widths[i] -= cut
				over -= cut
			}
		}
		if over <= 0 || rank == 0 {
			return widths
		}
	}
}

func writeRow(to *strings.Builder, cells []string, widths []int) {
	var line strings.Builder
	for i, text := range cells {
		if widths[i] > 0 {
			text = ansi.Truncate(text, widths[i], "…")
			line.WriteString(text + strings.Repeat(" ", widths[i]-ansi.StringWidth(text)+gap))
		}
	}
	to.WriteString(strings.TrimRight(line.String(), " ") + "\n")
}

// fields prints names with their values. On a terminal, long values are wrapped below each
// other.
func (c *caller) fields(all [][2]string) {
	indent := 0
	for _, f := range all {
		indent = max(indent, len(f[0])+gap)
	}
	for _, f := range all {
		c.printf("%-*s%s\n", indent, f[0], wrap(f[1], c.width, indent))
	}
}

// wrap breaks a text that begins after indent columns, so that it fits a terminal of this
// width; 0: there is no terminal. Further lines begin below the first.
func wrap(text string, width, indent int) string {
	if width <= indent {
		return text
	}
	return strings.ReplaceAll(ansi.Wrap(text, width-indent, ""), "\n", "\n"+strings.Repeat(" ", indent))
}
