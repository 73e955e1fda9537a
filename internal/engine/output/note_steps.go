package output

import "encoding/binary"

// A note has the steps of its items in two places that releases up to 0.4.0 ignore, so that these still read it:
//
//   - It begins with a Mark of the number 0, whose body lists the names.
//   - The head of an item has more bits above the eight of its Kind: Begins, and then the place of its step in
//     that list, from 1.
const (
	beginsBit = 1 << 8
	stepShift = 9
)

// appendSteps appends the Mark that lists the steps of the items, if they have any. It returns the place of each.
func appendSteps(b []byte, items []Item) (_ []byte, places map[string]uint64) {
	var list []byte
	for i := range items {
		name := items[i].Step
		if name == "" || places[name] > 0 {
			continue
		}
		if places == nil {
			places = map[string]uint64{}
		}
		places[name] = uint64(len(places) + 1)
		list = binary.AppendUvarint(list, uint64(len(name)))
		list = append(list, name...)
	}
	if list == nil {
		return b, nil
	}
	b = append(b, byte(Mark), 0)
	b = binary.AppendUvarint(b, uint64(len(list)))
	return append(b, list...), places
}

// headOf returns the number that begins an item in a note.
func headOf(it *Item, places map[string]uint64) uint64 {
	head := uint64(it.Kind) | places[it.Step]<<stepShift
	if it.Begins {
		head |= beginsBit
	}
	return head
}

// listsSteps reports whether the item is the Mark of appendSteps.
func (it *Item) listsSteps() bool { return it.Kind == Mark && it.Number == 0 && len(it.Body) > 0 }

// decodeSteps returns the names in a list, up to the first that is damaged.
func decodeSteps(list []byte) (names []string) {
	for {
		length, size := binary.Uvarint(list)
		if size <= 0 || length > uint64(len(list)-size) {
			return names
		}
		list = list[size:]
		names = append(names, string(list[:length]))
		list = list[length:]
	}
}

// setStoredStep reads the result of headOf. It reports false if the list lacks the step.
func (it *Item) setStoredStep(head uint64, names []string) bool {
	place := head >> stepShift
	if place > uint64(len(names)) {
		return false
	}
	if place > 0 {
		it.Step, it.Begins = names[place-1], head&beginsBit != 0
	}
	return true
}
