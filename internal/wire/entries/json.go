package entries

// Limits of JSON, for all its arrays together and for all its objects together. Requests that
// can be sent as JSON have none of the longLists.
const (
	maxElements = 2 * maxInList
	maxMembers  = 2 * maxInMap
	maxDepth    = 64
)

// container is an open array or object.
type container struct {
	array bool
	name  []byte // of the member that it is, or that it is an element of
}

// CheckJSON is Check for a message in JSON. It does not check the syntax.
func CheckJSON(text []byte) error {
	if len(text) <= Small {
		return nil
	}
	open := append(make([]container, 0, maxDepth), container{})
	var last []byte // the last string
	elements, members := 0, 0
	for i := 0; i < len(text); i++ {
		in := open[len(open)-1]
		switch c := text[i]; c {
		case '"':
			end := endOfString(text, i+1)
			last, i = text[i+1:end], end
		case '[', '{':
			if len(open) == maxDepth {
				return nil // no request is that deep, so the decoder stops before this place
			}
			if !in.array {
				in.name = last
			}
			open = append(open, container{c == '[', in.name})
		case ']', '}':
			open = open[:max(len(open)-1, 1)]
		case ',':
			if !in.array {
				members++
			} else if elements++; elements >= maxElements {
				return in.tooMany(maxElements)
			}
			if members >= maxMembers {
				return in.tooMany(maxMembers)
			}
		}
	}
	return nil
}

func (c container) tooMany(limit int) error {
	if len(c.name) == 0 || len(c.name) > 64 {
		return &TooManyError{"body", limit}
	}
	return &TooManyError{string(c.name), limit}
}

// endOfString returns the index of the quotation mark that ends a string, or the text's length.
func endOfString(text []byte, i int) int {
	for ; i < len(text) && text[i] != '"'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return min(i, len(text))
}
