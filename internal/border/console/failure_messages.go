package console

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

const (
	// messagesOfAGroup is how many messages a group of failures shows.
	messagesOfAGroup = 5
	// maxMessageText is how many bytes of a message select its tasks; proxies refuse long addresses.
	maxMessageText = 200
)

// messageCount counts the tasks of a group whose messages contain a text. These are the tasks that a filter with this
// text selects, so a task may be in several counts.
type messageCount struct {
	text string
	failureCount
}

// messageText returns the beginning of a message, in a form that a filter reads unchanged.
func messageText(message string) string {
	text := strings.TrimSpace(message)
	if len(text) > maxMessageText {
		text = strings.TrimSpace(string(wholeCharacters([]byte(text[:maxMessageText]))))
	}
	if fromField(text) != text { // a filter would remove the quotes, and read the escapes
		return strings.TrimSpace(text[1:])
	}
	return text
}

// commonMessages returns the most frequent messages of a group, and how many tasks have none of them. It returns
// nothing if all tasks have the same one. required is the text by which the group's tasks were selected, or empty.
func (g *failureGroup) commonMessages(required string) (common []messageCount, others int64) {
	byText := map[string]int64{}
	for message, count := range g.byMessage {
		byText[messageText(message)] += count.tasks
	}
	if len(byText) < 2 {
		return nil, 0
	}
	// Such a text would replace the required one in a filter, and then select tasks that the group lacks.
	maps.DeleteFunc(byText, func(text string, _ int64) bool { return text == "" || !strings.Contains(text, required) })
	texts := slices.SortedFunc(maps.Keys(byText), func(a, b string) int {
		return cmp.Or(cmp.Compare(byText[b], byText[a]), cmp.Compare(a, b))
	})
	for _, text := range texts[:min(len(texts), messagesOfAGroup)] {
		common = append(common, messageCount{text: text})
	}
	for message, count := range g.byMessage {
		isShown := false
		for i := range common {
			if strings.Contains(message, common[i].text) {
				common[i].add(*count)
				isShown = true
			}
		}
		if !isShown {
			others += count.tasks
		}
	}
	slices.SortStableFunc(common, func(a, b messageCount) int { return cmp.Compare(b.tasks, a.tasks) })
	return common, others
}
