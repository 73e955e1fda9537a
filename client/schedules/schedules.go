// Package schedules manages schedules, which enqueue a task at each of their times (ticks).
//
//	c, err := client.Dial("localhost:9090")
//	if err != nil { … }
//	defer c.Close()
//	_, err = schedules.New(c).Put(ctx, schedules.Schedule{
//		ID: "nightly", Cron: []string{"30 2 * * *"}, Zone: "America/New_York",
//		Task: schedules.Task{Function: "report", Payload: []byte("today")},
//	})
//
// All calls block until the balancer answers, and changes are on disk by then. While no
// balancer accepts a call, it is retried for as long as the Client's connect timeout. The errors
// are *client.Error, with reasons such as SCHEDULE_NOT_FOUND, MAY_NOT_SCHEDULE, and
// SCHEDULE_READ_ONLY for a schedule of the balancer's file.
package schedules

import (
	"context"
	"crypto/rand"
	"iter"
	"time"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/convert"
	"reparto/internal/wire/paging"
)

// Client makes calls about schedules. All methods may be called concurrently.
type Client struct{ client *client.Client }

// New returns a Client that uses the connection of c. The caller still closes c.
func New(c *client.Client) *Client { return &Client{c} }

// Put creates a schedule or replaces its whole definition. A paused schedule stays so, unless Resume is set. If the
// times stay the same, no tick is lost, and an unchanged RunsLeft keeps its count, so a program may put its schedules
// at each start. The caller becomes the owner of the tasks.
func (c *Client) Put(ctx context.Context, s Schedule) (Info, error) { return c.PutIf(ctx, s, 0) }

// IfNew is the version for PutIf that only a schedule has that does not exist.
const IfNew = -1

// PutIf is like Put, but fails with reason SCHEDULE_CHANGED unless the schedule has this
// Info.Version; 0 stands for any. If an answer was lost, that change may be the call's own. With a version, the
// call always sets RunsLeft.
func (c *Client) PutIf(ctx context.Context, s Schedule, version int64) (Info, error) {
	w, err := s.wire()
	if err != nil {
		return Info{}, err
	}
	req, resp := &pb.PutScheduleRequest{Schedule: w, IfVersion: version, Resume: s.Resume}, &pb.PutScheduleResponse{}
	err = c.client.Invoke(ctx, pb.ScheduleService_PutSchedule_FullMethodName, req, resp)
	return infoOf(resp.GetSchedule()), err
}

// Get returns a schedule with its next ticks and its last runs.
func (c *Client) Get(ctx context.Context, id string) (Info, error) {
	resp := &pb.GetScheduleResponse{}
	err := c.client.Invoke(ctx, pb.ScheduleService_GetSchedule_FullMethodName, &pb.GetScheduleRequest{ScheduleId: id}, resp)
	return infoOf(resp.GetSchedule()), err
}

// List yields the schedules that the caller may read, ordered by ID and without payloads. It
// requests one page at a time and ends at the first error.
func (c *Client) List(ctx context.Context) iter.Seq2[Info, error] {
	return paging.All(func(token string) ([]*pb.Schedule, string, error) {
		req, resp := &pb.ListSchedulesRequest{PageSize: paging.Size, PageToken: token}, &pb.ListSchedulesResponse{}
		err := c.client.Invoke(ctx, pb.ScheduleService_ListSchedules_FullMethodName, req, resp)
		return resp.GetSchedules(), resp.GetNextPageToken(), err
	}, infoOf)
}

// Delete deletes a schedule. Tasks that it has enqueued continue.
func (c *Client) Delete(ctx context.Context, id string) error {
	return c.client.Invoke(ctx, pb.ScheduleService_DeleteSchedule_FullMethodName, &pb.DeleteScheduleRequest{ScheduleId: id}, &pb.DeleteScheduleResponse{})
}

// Pause stops the ticks of a schedule and discards its waiting runs. Tasks that it has enqueued
// continue. A note that is not empty replaces that of the schedule.
func (c *Client) Pause(ctx context.Context, id, note string) (Info, error) {
	resp := &pb.PauseScheduleResponse{}
	err := c.client.Invoke(ctx, pb.ScheduleService_PauseSchedule_FullMethodName, &pb.PauseScheduleRequest{ScheduleId: id, Note: note}, resp)
	return infoOf(resp.GetSchedule()), err
}

// Resume ends a pause, whose ticks are not caught up. The note is as in Pause.
func (c *Client) Resume(ctx context.Context, id, note string) (Info, error) {
	resp := &pb.ResumeScheduleResponse{}
	err := c.client.Invoke(ctx, pb.ScheduleService_ResumeSchedule_FullMethodName, &pb.ResumeScheduleRequest{ScheduleId: id, Note: note}, resp)
	return infoOf(resp.GetSchedule()), err
}

// Trigger adds a run now, also to a paused schedule. An empty policy means that of the schedule.
// It may skip the run or make it wait, which is no error: check Run.Status.
func (c *Client) Trigger(ctx context.Context, id string, o Overlap) (Run, error) {
	req, resp := &pb.TriggerScheduleRequest{ScheduleId: id, Overlap: enumOf[pb.Overlap](o), RequestId: rand.Text()}, &pb.TriggerScheduleResponse{}
	err := c.client.Invoke(ctx, pb.ScheduleService_TriggerSchedule_FullMethodName, req, resp)
	return runOf(resp.GetRun()), err
}

// Backfill describes past ticks to run.
type Backfill struct {
	// From and To are the period, including both. To must not be in the future; zero: now.
	From, To time.Time
	// Overlap is Allow to enqueue all tasks at once. With another policy, each waits for the
	// outcome of the one before. Empty: that of the schedule.
	Overlap Overlap
}

// Backfill adds a run for each tick of a period, and returns their number without waiting for
// them. A tick whose task still exists does not run again. At most 1000 runs of a schedule may
// wait.
func (c *Client) Backfill(ctx context.Context, id string, b Backfill) (runs int, err error) {
	req := &pb.BackfillScheduleRequest{ScheduleId: id, FromTime: convert.Timestamp(b.From), ToTime: convert.Timestamp(b.To), Overlap: enumOf[pb.Overlap](b.Overlap)}
	resp := &pb.BackfillScheduleResponse{}
	err = c.client.Invoke(ctx, pb.ScheduleService_BackfillSchedule_FullMethodName, req, resp)
	return int(resp.GetRuns()), err
}

// Preview returns the first n ticks (1 to 1000; 0: 5) after a time (zero: now), in UTC and
// without jitter. It stores nothing, and needs neither ID nor Task.
func (c *Client) Preview(ctx context.Context, s Schedule, after time.Time, n int) ([]time.Time, error) {
	w, err := s.wire()
	if err != nil {
		return nil, err
	}
	req, resp := &pb.PreviewScheduleRequest{Schedule: w, FromTime: convert.Timestamp(after), Count: convert.Int32(n)}, &pb.PreviewScheduleResponse{}
	err = c.client.Invoke(ctx, pb.ScheduleService_PreviewSchedule_FullMethodName, req, resp)
	return each(resp.GetTimes(), convert.Time), err
}
