package client

import (
	"context"
	"strings"

	pb "reparto/gen/reparto/v1"
)

// Answer gives a manual task its result, and returns the task once that is on disk. The caller's
// principal needs the right answer for the task's function.
//
// The first answer wins. A repeat of it succeeds, so a call that has failed may be made again. The
// error is an *Error: TASK_FINISHED if the task has another outcome, TASK_WAITING if it still waits
// for other tasks or for its time, TASK_NOT_MANUAL or TASK_NOT_FOUND.
func (c *Client) Answer(ctx context.Context, id string, result []byte) (TaskInfo, error) {
	return c.answerTask(ctx, &pb.AnswerTaskRequest{TaskId: id, Result: result})
}

// Reject is like Answer, but the task fails with a reason such as REJECTED. The message may be empty.
func (c *Client) Reject(ctx context.Context, id, reason, message string) (TaskInfo, error) {
	return c.answerTask(ctx, &pb.AnswerTaskRequest{TaskId: id, Failure: &pb.Failure{
		Reason: strings.ToValidUTF8(reason, "\uFFFD"), Message: strings.ToValidUTF8(message, "\uFFFD"),
	}})
}

func (c *Client) answerTask(ctx context.Context, req *pb.AnswerTaskRequest) (TaskInfo, error) {
	resp, err := callWithRetry(ctx, c, req.GetTaskId(), c.tasks.AnswerTask, req)
	return infoOf(resp.GetTask()), err
}
