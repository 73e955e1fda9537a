package grpcport

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	pb "reparto/gen/reparto/v1"
)

func (b *border) addSchedules() {
	valid := &pb.Schedule{ScheduleId: "s", Cron: []string{"@daily"}, Task: withCallback()}
	for method, req := range map[string]proto.Message{
		"PutSchedule": &pb.PutScheduleRequest{Schedule: valid}, "PreviewSchedule": &pb.PreviewScheduleRequest{Schedule: valid},
		"GetSchedule": &pb.GetScheduleRequest{}, "ListSchedules": &pb.ListSchedulesRequest{}, "DeleteSchedule": &pb.DeleteScheduleRequest{},
		"PauseSchedule": &pb.PauseScheduleRequest{}, "ResumeSchedule": &pb.ResumeScheduleRequest{},
		"TriggerSchedule": &pb.TriggerScheduleRequest{}, "BackfillSchedule": &pb.BackfillScheduleRequest{},
	} {
		b.base[method] = func() proto.Message { return proto.Clone(req) }
		b.send[method] = func(m proto.Message) error {
			return b.h.conn.Invoke(b.h.ctx, "/reparto.v1.ScheduleService/"+method, m, &emptypb.Empty{})
		}
	}
}

// notKeptOfSchedules begin the names of strings that the balancer does not keep.
var notKeptOfSchedules = []string{"PreviewSchedule", "PutSchedule schedule.last_runs", "PutSchedule schedule.owner", "PutSchedule schedule.problem"}
