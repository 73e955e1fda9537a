// Package schedulefile reads the YAML file of balancer --schedules. Its keys are the fields of
// reparto.v1.Schedule, so the file can express whatever the API can:
//
//	schedules:
//	  nightly:
//	    cron: 30 2 * * *
//	    task: {function: report, payload: today}
package schedulefile

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/host/yamlfile"
	"reparto/internal/text/parse"
	"reparto/internal/wire/convert"
)

// Parse returns the schedules of a file. It checks keys and types; api.CheckScheduleFile checks
// the values. An empty file is an error, because it may be about to be written.
func Parse(text []byte) (all []*pb.Schedule, err error) {
	top, err := yamlfile.Parse(text)
	if errors.Is(err, yamlfile.ErrEmpty) {
		return nil, errors.New("it is empty; write schedules: {} for none")
	} else if errors.As(err, new(*yamlfile.SyntaxError)) && unquoted.Match(text) {
		return nil, fmt.Errorf("%w; put an expression in quotes if it begins with * or @", err)
	} else if err != nil {
		return nil, err
	}
	err = eachPair(top, func(key, value *yaml.Node) error {
		if key.Value != "schedules" {
			return errorAt(key, "unknown key %.40q; the file begins with schedules:", key.Value)
		}
		return eachPair(value, func(id, entry *yaml.Node) error {
			s := &pb.Schedule{ScheduleId: id.Value}
			all = append(all, s)
			return readSchedule(s, entry)
		})
	})
	return all, err
}

// unquoted matches a cron expression that YAML does not read as text.
var unquoted = regexp.MustCompile(`(cron:|-)\s+\[?(@|\*[ /])`)

func errorAt(n *yaml.Node, format string, args ...any) error {
	return fmt.Errorf("line %d: %s", n.Line, fmt.Sprintf(format, args...))
}

func eachPair(n *yaml.Node, do func(key, value *yaml.Node) error) error {
	if n.Kind != yaml.MappingNode {
		return errorAt(n, "want lines of KEY: VALUE, or {} for none")
	}
	lines := map[string]int{}
	for key, value := range yamlfile.Pairs(n) {
		if first, twice := lines[key.Value]; twice {
			return errorAt(key, "%.100q is given a second time; the first is in line %d", key.Value, first)
		}
		lines[key.Value] = key.Line
		if err := do(key, value); err != nil {
			return err
		}
	}
	return nil
}

// notInFile are the fields that the balancer sets, and those that a schedule's task can't have.
var notInFile = strings.Fields(`schedule_id next_times last_runs version from_file waiting_runs failures paused_by_failures problem
	content_withheld task_id fresh_id run_at delay expire_time payload_ref age`)

// readSchedule reads an entry. from_start is its only key that is no field.
func readSchedule(s *pb.Schedule, entry *yaml.Node) error {
	fromStart := false
	if err := readMessage(s.ProtoReflect(), entry, map[string]*bool{"from_start": &fromStart}); err != nil || !fromStart {
		return err
	}
	if err := convert.FromStart(s); err != nil {
		return errorAt(entry, "from_start: %v", err)
	}
	return nil
}

// readMessage reads the fields of m, and further keys into options.
func readMessage(m protoreflect.Message, n *yaml.Node, options map[string]*bool) error {
	fields := m.Descriptor().Fields()
	var known []string
	for i := range fields.Len() {
		if name := string(fields.Get(i).Name()); !slices.Contains(notInFile, name) {
			known = append(known, name)
		}
	}
	known = slices.AppendSeq(known, maps.Keys(options))
	given := map[string]bool{}
	return eachPair(n, func(key, value *yaml.Node) error {
		name := strings.ReplaceAll(key.Value, "-", "_") // the balancer's other files have hyphens
		if given[name] {
			return errorAt(key, "%q is given a second time", name)
		}
		given[name] = true
		if !slices.Contains(known, name) {
			return errorAt(key, "unknown key %.40q; known are %s%s", key.Value, strings.Join(known, ", "), parse.Suggestion(name, known))
		}
		switch f := fields.ByName(protoreflect.Name(name)); {
		case f == nil:
			return readOption(name, value, options[name])
		case f.IsMap():
			return eachPair(value, func(key, value *yaml.Node) error {
				return readValue(f.MapValue(), value, func(v protoreflect.Value) { m.Mutable(f).Map().Set(protoreflect.ValueOf(key.Value).MapKey(), v) })
			})
		case f.IsList():
			return readList(f, value, m.Mutable(f).List())
		case f.Message() != nil && f.Message().FullName().Parent() != "google.protobuf":
			return readMessage(m.Mutable(f).Message(), value, nil)
		default:
			return readValue(f, value, func(v protoreflect.Value) { m.Set(f, v) })
		}
	})
}

func readOption(name string, n *yaml.Node, to *bool) (err error) {
	text, _ := yamlfile.Text(n)
	if *to, err = parse.Bool(text); err != nil {
		return errorAt(n, "%s is %.40q; give true or false", name, text)
	}
	return nil
}

// readList reads a list, or a single value.
func readList(f protoreflect.FieldDescriptor, n *yaml.Node, to protoreflect.List) error {
	if n.Kind != yaml.SequenceNode {
		return readValue(f, n, to.Append)
	}
	for _, item := range n.Content {
		if err := readValue(f, item, to.Append); err != nil {
			return err
		}
	}
	return nil
}

func readValue(f protoreflect.FieldDescriptor, n *yaml.Node, set func(protoreflect.Value)) error {
	text, ok := yamlfile.Text(n)
	if !ok {
		return errorAt(n, "%s needs a single value; put text in quotes", f.Name())
	}
	v, want, ok := parseValue(f, text)
	if !ok {
		return errorAt(n, "%s is %.40q; give %s", f.Name(), text, want)
	}
	set(protoreflect.ValueOf(v))
	return nil
}

// parseValue returns the value of a field, and a description of the valid ones.
func parseValue(f protoreflect.FieldDescriptor, text string) (v any, want string, ok bool) {
	switch kind := f.Kind(); {
	case kind == protoreflect.StringKind:
		return text, "", true
	case kind == protoreflect.BytesKind:
		return []byte(text), "", true
	case kind == protoreflect.BoolKind:
		b, err := parse.Bool(text)
		return b, "true or false", err == nil
	case kind == protoreflect.Int32Kind:
		n, err := parse.Int(text, 32)
		return int32(n), "a whole number", err == nil
	case kind == protoreflect.Int64Kind:
		n, err := parse.Int(text, 64)
		return n, "a whole number", err == nil
	case kind == protoreflect.DoubleKind:
		n, err := parse.Float(text)
		return n, "a number", err == nil
	case kind == protoreflect.EnumKind:
		return parseEnum(f.Enum().Values(), text)
	case kind == protoreflect.MessageKind && f.Message().Name() == "Duration":
		d, err := parse.Duration(text)
		return durationpb.New(d).ProtoReflect(), "a duration such as 90s, 1h30m or 7d", err == nil
	case kind == protoreflect.MessageKind && f.Message().Name() == "Timestamp":
		t, err := parse.Time(text)
		return timestamppb.New(t).ProtoReflect(), "a time with its zone, such as 2027-01-31T18:00:00Z, or a date", err == nil
	}
	return nil, "it by the API", false
}

// parseEnum accepts the names of values without their prefix, such as queue-one or QUEUE_ONE.
func parseEnum(values protoreflect.EnumValueDescriptors, text string) (v any, want string, ok bool) {
	plain := func(s protoreflect.Name) string { return strings.ReplaceAll(strings.ToLower(string(s)), "_", "-") }
	prefix := strings.TrimSuffix(plain(values.Get(0).Name()), "unspecified")
	var names []string
	for i := 1; i < values.Len(); i++ {
		names = append(names, strings.TrimPrefix(plain(values.Get(i).Name()), prefix))
	}
	i := slices.Index(names, plain(protoreflect.Name(text)))
	return values.Get(i + 1).Number(), "one of " + strings.Join(names, ", "), i >= 0
}
