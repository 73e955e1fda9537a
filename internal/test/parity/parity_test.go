package parity

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	_ "reparto/gen/reparto/v1" // registers the contract
)

const (
	contract = "reparto.v1"
	page     = "docs/reference/sdks.md"
)

// ofBalancer are the fields that only the balancer sets, in messages that requests share with responses.
var ofBalancer = strings.Fields(`Schedule.next_times Schedule.last_runs Schedule.version Schedule.owner Schedule.from_file Schedule.waiting_runs
	Schedule.failures Schedule.paused_by_failures Schedule.problem Schedule.content_withheld
	OutputItem.attempt Drain.leave Drain.reconnect_after_ms TextPeer.adapter_id`)

func methods() (all []protoreflect.MethodDescriptor) {
	protoregistry.GlobalFiles.RangeFilesByPackage(contract, func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			of := file.Services().Get(i).Methods()
			for j := range of.Len() {
				all = append(all, of.Get(j))
			}
		}
		return true
	})
	return all
}

// nameOf returns SERVICE.METHOD or MESSAGE.FIELD.
func nameOf(d protoreflect.Descriptor) string { return string(d.Parent().Name() + "." + d.Name()) }

// gaps returns the calls that no source makes, and the fields of the other calls that none sets.
func gaps(sources []source, calls []protoreflect.MethodDescriptor) (missing []string) {
	fields := map[string]bool{}
	for _, m := range calls {
		calling := func(s source) bool { return s.calls.has(string(m.Name())) }
		if slices.ContainsFunc(sources, calling) {
			findFields(fields, sources, m.Input(), calling)
		} else {
			missing = append(missing, nameOf(m))
		}
	}
	for name, set := range fields {
		if !set {
			missing = append(missing, name)
		}
	}
	slices.Sort(missing)
	return missing
}

// findFields records for each field of m, and of the messages within, whether a source sets it. It
// looks into those that name m, and those for which sends is true. An assignment to a field of
// several words counts in any source, since hardly anything else has such a name.
func findFields(fields map[string]bool, sources []source, m protoreflect.MessageDescriptor, sends func(source) bool) {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if slices.Contains(ofBalancer, nameOf(f)) {
			continue
		}
		sets := func(s source) bool {
			name, concerned := string(f.Name()), sends(s) || s.messages.has(string(m.Name()))
			return s.sets.has(nameOf(f)) || concerned && s.sets.has(name) || s.assigns.has(name) && (concerned || strings.Contains(name, "_"))
		}
		set := slices.ContainsFunc(sources, sets)
		fields[nameOf(f)] = fields[nameOf(f)] || set
		if inner := f.Message(); set && inner != nil && !f.IsMap() && inner.ParentFile().Package() == contract {
			findFields(fields, sources, inner, sets)
		}
	}
}

var (
	omissionRow = regexp.MustCompile("(?m)^\\| (`.*?) \\|(.*?)\\|(.*)\\|$")
	quoted      = regexp.MustCompile("`([\\w.]+)`")
)

// omissions returns the names in the page's last table that an SDK leaves out.
func omissions(t *testing.T, sdk string) (all []string) {
	t.Helper()
	text, err := os.ReadFile(root + "/" + page)
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(text), "## What is left out")
	for _, row := range omissionRow.FindAllStringSubmatch(table, -1) {
		if strings.TrimSpace(row[3]) == "" {
			t.Errorf("%s gives no reason for %s", page, row[1])
		}
		for _, name := range quoted.FindAllStringSubmatch(row[1], -1) {
			if strings.Contains(row[2], sdk) || strings.TrimSpace(row[2]) == "all" {
				all = append(all, name[1])
			}
		}
	}
	return all
}

// compare returns the gaps that are no omission, and the omissions that are no gap. The name of a
// service stands for those of its calls that are missing.
func compare(missing, omitted []string) (unexplained, stale []string) {
	covers := func(omission, gap string) bool {
		return gap == omission || strings.HasSuffix(omission, "Service") && strings.HasPrefix(gap, omission+".")
	}
	unexplained = slices.DeleteFunc(slices.Clone(missing), func(gap string) bool {
		return slices.ContainsFunc(omitted, func(omission string) bool { return covers(omission, gap) })
	})
	stale = slices.DeleteFunc(slices.Clone(omitted), func(omission string) bool {
		return slices.ContainsFunc(missing, func(gap string) bool { return covers(omission, gap) })
	})
	return unexplained, stale
}

func TestSDKs_EachCallAndOption_IsUsedOrLeftOutWithAReason(t *testing.T) {
	for _, s := range sdks {
		t.Run(s.name, func(t *testing.T) {
			unexplained, stale := compare(gaps(s.sources(t), methods()), omissions(t, s.name))
			for _, name := range unexplained {
				t.Errorf("the SDK does not use %s: add it, or give a reason in %s", name, page)
			}
			for _, name := range stale {
				t.Errorf("%s says that %s is left out, but the SDK uses it or the contract lacks it: correct the page", page, name)
			}
		})
	}
}

func TestGaps_NameOnlyInCommentsTextsOrAnotherMessage_IsMissing(t *testing.T) {
	pause := slices.DeleteFunc(methods(), func(m protoreflect.MethodDescriptor) bool { return m.Name() != "PauseSchedule" })
	for i, files := range [][2]string{
		{`package p
		// pb.PauseScheduleRequest{Note: x}
		var _ = f(pb.ScheduleService_PauseSchedule_FullMethodName, &pb.PauseScheduleRequest{ScheduleId: id}, Info{Note: x}, "Note: x")`,
			`package p; var _ = pb.ResumeScheduleRequest{Note: x} // pb.ScheduleService_PauseSchedule_FullMethodName`},
		{`"""note=x"""
call("ScheduleService/PauseSchedule", pb.PauseScheduleRequest(schedule_id=id), "pass note=x", r.note)  # note=x`,
			`pb.ResumeScheduleRequest(note=x)  # "ScheduleService/PauseSchedule"`},
		{`/* { note } */ this.service.pauseSchedule({ scheduleId, note: "" }, "{ note: x }", r.note); // r.note = x`,
			`this.service.resumeSchedule({ note }); // this.service.pauseSchedule()`},
	} {
		s := sdks[i]
		calling, other := s.read(t, files[0]), s.read(t, files[1])
		if got := gaps([]source{calling, other}, pause); !slices.Equal(got, []string{"PauseScheduleRequest.note"}) {
			t.Errorf("%s: missing are %v, want the note", s.name, got)
		}
		if got := gaps([]source{other}, pause); !slices.Equal(got, []string{"ScheduleService.PauseSchedule"}) {
			t.Errorf("%s: missing are %v, want the call", s.name, got)
		}
	}
}

func TestCompare_GapsAndOmissionsDiffer_ReportsBoth(t *testing.T) {
	unexplained, stale := compare([]string{"AService.Call", "M.a", "M.b"}, []string{"AService", "M", "M.a", "M.c"})
	if !slices.Equal(unexplained, []string{"M.b"}) || !slices.Equal(stale, []string{"M", "M.c"}) {
		t.Errorf("unexplained %v, stale %v", unexplained, stale)
	}
}
