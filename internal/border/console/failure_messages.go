package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"reparto/internal/core/task"
)

const (
	// messagesOfAGroup is how many messages a group of failures shows, and messagesOfAPage how many on its own page.
	messagesOfAGroup, messagesOfAPage = 10, 100
	// fewValues is the number of distinct values in one place of a message that always keep their own rows.
	fewValues = 5
	// nearlyAll is the ratio of distinct values to tasks from which a value in a message counts as an ID.
	nearlyAll = 0.8
)

// messageCount counts the tasks of a failureGroup whose messages are in one task.MessageGroup. Each task is in one.
type messageCount struct {
	group task.MessageGroup
	failureCount
}

func (m *messageCount) pattern() string { return m.group.Pattern(m.lastMessage) }

// splitMessage is a distinct message of a failureGroup, with its values; see task.SplitMessage.
type splitMessage struct {
	values []string
	*failureCount
}

// commonMessages returns the n most frequent messages of a group, and how many tasks have none of them. It returns
// nothing if that would repeat the group's own row.
func (g *failureGroup) commonMessages(n int) (common []messageCount, others int64) {
	byTexts := map[task.MessageGroup][]splitMessage{}
	for message, count := range g.byMessage {
		_, values := task.SplitMessage(message)
		texts := task.GroupOfMessage(message, 1<<len(values)-1)
		byTexts[texts] = append(byTexts[texts], splitMessage{values, count})
	}
	var all []messageCount
	for similar := range maps.Values(byTexts) {
		all = append(all, countMessages(similar, 0)...)
	}
	if len(all) < 2 {
		return nil, 0
	}
	slices.SortFunc(all, func(a, b messageCount) int {
		return cmp.Or(cmp.Compare(b.tasks, a.tasks), b.lastTime.Compare(a.lastTime), cmp.Compare(a.lastID, b.lastID))
	})
	common = all[:min(len(all), n)]
	for _, rare := range all[len(common):] {
		others += rare.tasks
	}
	return common, others
}

// countMessages groups messages that differ only in their values. It ignores a place in which nearly every task has
// another value, such as the number of an order, if there are more than fewValues. Any other difference, such as
// an HTTP status, divides the messages. ignored has the places that were ignored before the last division.
func countMessages(similar []splitMessage, ignored task.ValueSet) (all []messageCount) {
	var sum failureCount
	for _, m := range similar {
		sum.add(*m.failureCount)
	}
	var coarsest map[string][]splitMessage
	for place := range similar[0].values {
		byValue := map[string][]splitMessage{}
		for _, m := range similar {
			byValue[m.values[place]] = append(byValue[m.values[place]], m)
		}
		isID := len(byValue) > fewValues && float64(len(byValue)) >= nearlyAll*float64(sum.tasks)
		switch {
		case len(byValue) == 1:
			ignored &^= 1 << place
		case isID || ignored.Has(place):
			ignored |= 1 << place
		case coarsest == nil || len(byValue) < len(coarsest):
			coarsest = byValue
		}
	}
	if coarsest == nil {
		return []messageCount{{task.GroupOfMessage(sum.lastMessage, ignored), sum}}
	}
	for part := range maps.Values(coarsest) {
		all = append(all, countMessages(part, ignored)...)
	}
	return all
}

// Lengths of the parts that a row shows of a long message, in characters.
const (
	labelHead = 120
	labelTail = 80
)

// messageLabels returns a text on one line for each pattern. Of a long one it has the beginning, and the part in which
// it differs from the most similar other one.
func messageLabels(patterns []string) []string {
	lines := make([][]rune, len(patterns))
	for i, pattern := range patterns {
		lines[i] = []rune(short(pattern, len(pattern)*4))
	}
	labels := make([]string, len(lines))
	for i, line := range lines {
		from := len(line) - labelTail
		if at := lastDivergence(lines, i); at >= labelHead {
			from = min(from, at-labelTail/4)
		}
		if from <= labelHead {
			labels[i] = cmp.Or(short(string(line), labelHead+labelTail), "–")
			continue
		}
		labels[i] = fmt.Sprint(strings.TrimSpace(string(line[:labelHead])), " … ", short(string(line[from:]), labelTail))
	}
	return labels
}

// lastDivergence returns the length of the longest beginning that lines[i] shares with another line.
func lastDivergence(lines [][]rune, i int) (longest int) {
	for j, other := range lines {
		n := 0
		for j != i && n < min(len(other), len(lines[i])) && other[n] == lines[i][n] {
			n++
		}
		longest = max(longest, n)
	}
	return longest
}
