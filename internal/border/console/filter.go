package console

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/text/parse"
	"reparto/internal/wire/convert"
)

// filter has the fields of the form above the list of tasks. It is the query of the page's
// address, so it can be shared as a link.
type filter struct {
	ID, State, Function, Key, Reason, ErrorType, Owner, Worker, Metadata string
	From, To, ChangedBefore                                              string
	ErrorMessage, After, Waiting, Manual                                 string
	Parent, NoParent, Children                                           string
	ErrorGroup, Unhandled, IgnoreCase                                    string
	// countedAt is the time of the dry run that a change confirms. It is no field of the form.
	countedAt time.Time
}

// parameters are the names of the filter's fields in forms and addresses, and in words.
func (f *filter) parameters() []struct {
	name, word string
	value      *string
} {
	return []struct {
		name, word string
		value      *string
	}{
		{"id", "IDBegins", &f.ID},
		{"state", "State", &f.State},
		{"function", "Function", &f.Function},
		{"reason", "Reason", &f.Reason},
		{"key", "Key", &f.Key},
		{"owner", "Owner", &f.Owner},
		{"worker", "Worker", &f.Worker},
		{"from", "EnqueuedFrom", &f.From},
		{"to", "EnqueuedBefore", &f.To},
		{"changed_before", "ChangedBefore", &f.ChangedBefore},
		{"metadata", "Metadata", &f.Metadata},
		{"error_type", "ErrorType", &f.ErrorType},
		{"error_message", "ErrorMessage", &f.ErrorMessage},
		{"error_group", "ErrorGroup", &f.ErrorGroup},
		{"unhandled", "OnlyUnhandled", &f.Unhandled},
		{"ignore_case", "IgnoreCase", &f.IgnoreCase},
		{"after", "DependsOn", &f.After},
		{"waiting", "OnlyWaiting", &f.Waiting},
		{"manual", "OnlyManual", &f.Manual},
		{"parent", "Parent", &f.Parent},
		{"no_parent", "Children", &f.NoParent},
		{"children", "ShowChildren", &f.Children},
	}
}

func (rq request) filter() *filter {
	f := &filter{}
	for _, field := range f.parameters() {
		*field.value = fromField(strings.TrimSpace(rq.r.FormValue(field.name)))
	}
	f.State = strings.ToUpper(f.State)
	return f
}

// checkQuery refuses a misspelt field of a filter, which would select more tasks than it should.
// It ignores other parameters, such as those that bypass a cache.
func (rq request) checkQuery() error {
	var options []string
	for _, field := range new(filter).parameters() {
		options = append(options, field.name)
	}
	options = append(options, "order")
	for name := range rq.r.URL.Query() {
		if !slices.Contains(options, name) && parse.Resembles(name, options) {
			return status.Errorf(codes.InvalidArgument, "this page has no parameter %q%s", short(name, 50), parse.Suggestion(name, options))
		}
	}
	return nil
}

// Any reports whether the filter selects by anything.
func (f *filter) Any() bool {
	return *f != filter{Children: f.Children, IgnoreCase: f.IgnoreCase, countedAt: f.countedAt}
}

// listed returns the filter of what the list of tasks shows: children only if f asks for them.
func (f *filter) listed() *filter {
	listed := *f
	if f.Children == "" && f.Parent == "" {
		listed.NoParent = cmp.Or(f.NoParent, "true")
	}
	return &listed
}

// withChildren returns a filter whose list also shows children.
func (f *filter) withChildren() *filter {
	with := *f
	with.NoParent, with.Children = "", "true"
	return &with
}

// toField returns a value for a field of a form. One with hidden characters or with spaces around it is quoted, which
// shows them.
func toField(value string) string {
	if needsQuotes(value) {
		return strconv.QuoteToASCII(value)
	}
	return value
}

// fromField is the inverse of toField.
func fromField(text string) string {
	value, err := strconv.Unquote(text)
	if err == nil && text[0] == '"' && needsQuotes(value) {
		return value
	}
	return text
}

// needsQuotes reports whether a filter would read a value as another, or a field would hide a part of it.
func needsQuotes(value string) bool {
	return strings.ContainsFunc(value, unfitForField) || value != strings.TrimSpace(value) || fromField(value) != value
}

func unfitForField(r rune) bool { return hidden(r) || unicode.IsControl(r) }

// More reports whether a field is set that the form hides at first.
func (f *filter) More() bool {
	inSight := filter{
		ID: f.ID, State: f.State, Function: f.Function, Key: f.Key, NoParent: f.NoParent, Children: f.Children,
	}
	return *f != inSight
}

// path returns the list of the tasks that the filter selects.
func (f *filter) path() string { return "/console/tasks?" + f.query().Encode() }

// query returns the fields that are set.
func (f *filter) query() url.Values {
	query := url.Values{}
	for _, field := range f.parameters() {
		if *field.value != "" {
			query.Set(field.name, toField(*field.value))
		}
	}
	return query
}

// timeLayouts are the forms of a time without a zone, as browsers send it. The pages show UTC.
var timeLayouts = []string{"2006-01-02T15:04", "2006-01-02T15:04:05"}

func parseTime(s string) (*timestamppb.Timestamp, error) {
	if s == "" {
		return nil, nil
	}
	for _, layout := range timeLayouts {
		if t, err := time.Parse(layout, strings.Replace(s, " ", "T", 1)); err == nil {
			return timestamppb.New(t), nil
		}
	}
	if t, err := parse.Time(s); err == nil {
		return timestamppb.New(t), nil
	}
	return nil, status.Errorf(codes.InvalidArgument, "%q is no time; give one such as 2026-12-24T18:00", short(s, 50))
}

// wire returns the filter for the balancer.
func (f *filter) wire() (to *pb.TaskFilter, err error) {
	to = &pb.TaskFilter{
		State: pb.TaskState(pb.TaskState_value["TASK_STATE_"+f.State]), Function: f.Function, Owner: f.Owner, WorkerId: f.Worker,
		Key: f.Key, Reason: f.Reason, ErrorType: f.ErrorType, IdPrefix: f.ID, ParentId: f.Parent,
		ErrorMessage: f.ErrorMessage, After: f.After,
		NoParent: f.NoParent != "", Waiting: f.Waiting != "", Manual: f.Manual != "",
		ErrorGroup: f.ErrorGroup, Unhandled: f.Unhandled != "", IgnoreCase: f.IgnoreCase != "",
	}
	to.CountedAt = convert.Timestamp(f.countedAt)
	flags := []named{
		{"no_parent", f.NoParent}, {"children", f.Children}, {"waiting", f.Waiting}, {"manual", f.Manual},
		{"unhandled", f.Unhandled}, {"ignore_case", f.IgnoreCase},
	}
	for _, flag := range flags {
		if flag.Value != "" && flag.Value != "true" {
			return nil, status.Errorf(codes.InvalidArgument,
				"%s is %q; give true, or leave it out", flag.Name, short(flag.Value, 50))
		}
	}
	if f.State != "" && to.State == 0 { // which would select all
		return nil, status.Errorf(codes.InvalidArgument, "%q is no state", short(f.State, 50))
	}
	if to.EnqueuedFrom, err = parseTime(f.From); err != nil {
		return nil, atField("from", err)
	}
	if to.EnqueuedBefore, err = parseTime(f.To); err != nil {
		return nil, atField("to", err)
	}
	if to.ChangedBefore, err = parseTime(f.ChangedBefore); err != nil {
		return nil, atField("changed_before", err)
	}
	if to.Metadata, err = parseMetadata(f.Metadata); err != nil {
		return nil, atField("metadata", err)
	}
	return to, nil
}

// quotedPair matches "key"="value" at the beginning of a text.
var quotedPair = regexp.MustCompile(`^("(?:[^"\\]|\\.)*")=("(?:[^"\\]|\\.)*")(?:\s|$)`)

// parseMetadata reads pairs between spaces. Each is key=value, or "key"="value" with Go's escapes.
func parseMetadata(text string) (pairs map[string]string, err error) {
	for text = strings.TrimSpace(text); text != ""; {
		pair := text
		if end := strings.IndexFunc(text, unicode.IsSpace); end >= 0 {
			pair = text[:end]
		}
		key, value, ok := strings.Cut(pair, "=")
		if found := quotedPair.FindStringSubmatch(text); found != nil {
			var badKey, badValue error
			key, badKey = strconv.Unquote(found[1])
			value, badValue = strconv.Unquote(found[2])
			pair, ok = found[0], badKey == nil && badValue == nil
		}
		if !ok {
			return nil, status.Errorf(codes.InvalidArgument, `%q is no metadata; give key=value, or "key"="value"`, short(pair, 50))
		}
		if before, twice := pairs[key]; twice && before != value {
			return nil, badField(key, "has several values in the metadata; give one")
		}
		if pairs == nil {
			pairs = map[string]string{}
		}
		pairs[key], text = value, strings.TrimSpace(text[len(pair):])
	}
	return pairs, nil
}

// maxLinked is the size of the longest metadata that is a link; proxies refuse long addresses.
const maxLinked = 1000

// metadataPair returns a pair as parseMetadata reads it.
func metadataPair(key, value string) string {
	pair := key + "=" + value
	if strings.Contains(key, "=") || strings.ContainsFunc(pair, func(r rune) bool { return r == ' ' || r == '"' || !unicode.IsPrint(r) }) {
		return strconv.Quote(key) + "=" + strconv.Quote(value)
	}
	return pair
}

// metadataPath returns the list of the tasks that have a pair; empty if the pair is too long.
func metadataPath(key, value string) string {
	pair := metadataPair(key, value)
	if len(pair) > maxLinked {
		return ""
	}
	return "/console/tasks?" + url.Values{"metadata": {pair}, "children": {"true"}}.Encode()
}

// keyPath returns the list of the tasks of a key; empty if a filter, which ignores spaces around its
// fields, would select those of another.
func keyPath(key string) string {
	if key != strings.TrimSpace(key) {
		return ""
	}
	return "/console/tasks?" + url.Values{"key": {key}, "children": {"true"}}.Encode()
}

// conditions returns the fields that are set, with their labels. pattern describes the ErrorGroup; see
// groupPattern.
func (lc locale) conditions(f *filter, pattern string) (all []named) {
	for _, field := range f.parameters() {
		value := *field.value
		if field.name == "state" && value != "" {
			value = lc.T[value]
		}
		if field.name == "no_parent" && value != "" {
			value = lc.T["LeftOut"]
		}
		if field.name == "error_group" && value != "" {
			value = cmp.Or(pattern, value)
		}
		isFlag := slices.Contains([]string{"waiting", "manual", "unhandled", "ignore_case"}, field.name)
		if isFlag && value != "" {
			value = "✓"
		}
		if value != "" && field.name != "children" {
			all = append(all, named{lc.T[field.word], short(value, 220)})
		}
	}
	return all
}

type option struct {
	Value, Name string
	Selected    bool
}
