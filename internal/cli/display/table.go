package display

import (
	"slices"
	"strings"

	"github.com/charmbracelet/x/ansi"

	"reparto/internal/text/shell"
)

// Column describes a column of a table.
type Column struct {
	Head string
	// Least is the number of characters to which its texts may be cut; 0: never cut them.
	Least int
	// Rank orders the columns that may be left out: the highest rank goes first. 0: never
	// leave it out.
	Rank int
	// Numeric columns of the live view are sorted by value, largest first.
	Numeric bool
}

// Gap is the number of spaces between columns.
const Gap = 2

// Table returns rows in columns below their headings, fitted to a width; 0: no limit.
func Table(columns []Column, rows [][]string, width int) string {
	widths := NaturalWidths(columns, rows)
	if width > 0 && tableWidth(widths) > width {
		for i := range columns {
			if columns[i].Rank > 0 && emptyColumn(rows, i) {
				widths[i] = 0
			}
		}
		widths = Fit(columns, widths, width)
	}
	heads := make([]string, len(columns))
	for i := range columns {
		heads[i] = columns[i].Head
	}
	var text strings.Builder
	writeRow(&text, heads, widths)
	for _, row := range rows {
		writeRow(&text, row, widths)
	}
	return text.String()
}

func NaturalWidths(columns []Column, rows [][]string) []int {
	widths := make([]int, len(columns))
	for i := range columns {
		widths[i] = ansi.StringWidth(columns[i].Head)
		for _, row := range rows {
			widths[i] = max(widths[i], ansi.StringWidth(row[i]))
		}
	}
	return widths
}

// tableWidth returns a table's width from its column widths; 0 means a hidden column.
func tableWidth(columns []int) int {
	total := -Gap
	for _, width := range columns {
		if width > 0 {
			total += width + Gap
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

// Fit returns the widths of columns in a table of at most total characters. 0 leaves a
// column out. It cuts texts before it leaves a column out.
func Fit(columns []Column, natural []int, total int) []int {
	highest := 0
	for i := range columns {
		highest = max(highest, columns[i].Rank)
	}
	for rank := highest; ; rank-- {
		widths := slices.Clone(natural)
		for i := range columns {
			if columns[i].Rank > rank {
				widths[i] = 0
			}
		}
		over := tableWidth(widths) - total
		for i := len(columns) - 1; i >= 0 && over > 0; i-- {
			if least := columns[i].Least; least > 0 && widths[i] > least {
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
			line.WriteString(text + strings.Repeat(" ", widths[i]-ansi.StringWidth(text)+Gap))
		}
	}
	to.WriteString(strings.TrimRight(line.String(), " ") + "\n")
}

// Wrap breaks a text that begins after indent columns, so that it fits a terminal of this
// width; 0: there is no terminal. Further lines begin below the first. An advised command gets a line of its own,
// however long that is.
func Wrap(text string, width, indent int) string {
	if width <= indent {
		return text
	}
	var lines []string
	for text != "" {
		before, command, after := shell.CutCommand(text)
		punctuation, rest, _ := strings.Cut(after, " ")
		lines = append(lines, ansi.Wrap(strings.TrimSuffix(before, " "), width-indent, ""), command+punctuation)
		text = rest
	}
	lines = slices.DeleteFunc(lines, func(line string) bool { return line == "" })
	return strings.ReplaceAll(strings.Join(lines, "\n"), "\n", "\n"+strings.Repeat(" ", indent))
}
