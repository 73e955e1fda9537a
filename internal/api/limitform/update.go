package limitform

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
)

// Update returns the limits that result if a request is applied to present. It does not check their values. unnamed
// has the names of the limits in present that the request leaves as they are, in the order of the contract.
func Update(
	present *task.FunctionLimits, req *pb.UpdateFunctionLimitsRequest,
) (updated *pb.FunctionLimits, unnamed []string, _ error) {
	updated = cmp.Or(ToWire(present), &pb.FunctionLimits{})
	for _, name := range req.GetRemove() {
		if err := remove(updated, name); err != nil {
			return nil, nil, err
		}
	}
	rate := updateRate(updated.GetRate(), req.GetLimits().GetRate())
	keyRate := updateRate(updated.GetKeyRate(), req.GetLimits().GetKeyRate())

	given, result := req.GetLimits().ProtoReflect(), updated.ProtoReflect()
	fields := result.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		if given.Has(field) {
			result.Set(field, given.Get(field))
		} else if result.Has(field) {
			unnamed = append(unnamed, string(field.Name()))
		}
	}
	updated.Rate, updated.KeyRate = rate, keyRate
	return updated, unnamed, nil
}

// remove removes the limit that an entry of UpdateFunctionLimitsRequest.remove names.
func remove(from *pb.FunctionLimits, name string) error {
	bursts := map[string]*pb.Rate{"rate.burst": from.GetRate(), "key_rate.burst": from.GetKeyRate()}
	if rate, isBurst := bursts[name]; isBurst {
		if rate != nil {
			rate.Burst = 0
		}
		return nil
	}
	fields := from.ProtoReflect().Descriptor().Fields()
	field := cmp.Or(fields.ByName(protoreflect.Name(name)), fields.ByJSONName(name))
	if field == nil {
		problem := fmt.Sprintf("remove has %.64q; give the name of a field of FunctionLimits, such as key_order", name)
		return &task.InvalidError{Field: "limits", Problem: problem}
	}
	from.ProtoReflect().Clear(field)
	return nil
}

// updateRate returns present with the parts that given has. Both may be nil.
func updateRate(present, given *pb.Rate) *pb.Rate {
	pace := present
	if given.GetCount() != 0 || given.GetPer().AsDuration() != 0 {
		pace = given
	}
	return &pb.Rate{Count: pace.GetCount(), Per: pace.GetPer(), Burst: cmp.Or(given.GetBurst(), present.GetBurst())}
}

// wireNames has the entry of UpdateFunctionLimitsRequest.remove for each Field whose name differs from that entry by
// more than its dashes.
var wireNames = map[string]string{
	"burst": "rate.burst", "key-burst": "key_rate.burst", "key-burst-for": "key_rate_for", "key-weight": "key_weights",
}

// contractName matches a word that may be the name of a field of the contract, or a quoted value.
var contractName = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[a-z]+(?:_[a-z]+)+`)

// WithKeys returns a text with the Key of each Field in place of its name in the contract, such as max-running for
// max_running.
func WithKeys(text string) string {
	return contractName.ReplaceAllStringFunc(text, func(word string) string {
		name := strings.ReplaceAll(word, "_", "-")
		if word == wireNames["key-weight"] {
			name = "key-weight"
		}
		if i := slices.IndexFunc(Fields, func(f Field) bool { return f.Name == name }); i >= 0 {
			return Fields[i].Key()
		}
		return word
	})
}

// ToUpdate returns the request that gives the Fields with these names their values in l, and changes no other limit.
func ToUpdate(function string, l *task.FunctionLimits, names []string) *pb.UpdateFunctionLimitsRequest {
	all := cmp.Or(ToWire(l), &pb.FunctionLimits{})
	req := &pb.UpdateFunctionLimitsRequest{Function: function, Limits: &pb.FunctionLimits{}}
	for _, name := range names {
		wireName := cmp.Or(wireNames[name], strings.ReplaceAll(name, "-", "_"))
		fieldName, _, isBurst := strings.Cut(wireName, ".")
		field := all.ProtoReflect().Descriptor().Fields().ByName(protoreflect.Name(fieldName))
		if !all.ProtoReflect().Has(field) {
			req.Remove = append(req.Remove, wireName)
			continue
		}
		value := all.ProtoReflect().Get(field)
		if fieldName != "rate" && fieldName != "key_rate" {
			req.Limits.ProtoReflect().Set(field, value)
			continue
		}
		from := value.Message().Interface().(*pb.Rate)
		to := req.Limits.ProtoReflect().Mutable(field).Message().Interface().(*pb.Rate)
		if isBurst {
			req.Remove = append(req.Remove, wireName) // in case that the new burst is 0
			to.Burst = from.GetBurst()
		} else {
			to.Count, to.Per = from.GetCount(), from.GetPer()
		}
	}
	return req
}
