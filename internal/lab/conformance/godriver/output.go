package godriver

import (
	"context"
	"strconv"
	"strings"

	"reparto/client"
	"reparto/internal/lab/conformance/script"
	"reparto/worker"
)

func (d *driver) emitItems(ctx context.Context, task string, a script.Action) error {
	for n := 1; n <= a.N; n++ {
		number := strconv.Itoa(n)
		if err := worker.Emit(ctx, []byte(number+strings.Repeat(".", max(a.Size-len(number), 0)))); err != nil {
			return err
		}
		d.emit(script.Event{Ev: "emitted", Task: task, N: float64(n)})
	}
	if a.Message != "" {
		worker.Logger(ctx).InfoContext(ctx, a.Message)
	}
	return nil
}

func (d *driver) readOutput(ctx context.Context, op script.Op) error {
	o := client.OutputOptions{After: op.After, Follow: op.Follow}
	for _, kind := range op.Kinds {
		o.Kinds = append(o.Kinds, client.OutputKind(kind))
	}
	for item, err := range d.client.Output(ctx, op.ID, o) {
		if err != nil {
			return err
		}
		if item.Kind != client.OutputNotice && item.Kind != client.OutputEnd {
			d.emit(script.Event{
				Ev: "item", Call: op.Number, Position: item.Position, Kind: string(item.Kind), Restarted: item.Restarted, Skipped: int(item.Skipped),
				Text: string(item.Data) + item.Line + item.Progress.Message, N: item.Progress.Percent,
				Step: item.Step, RestartedStep: item.RestartedStep,
			})
		}
	}
	return nil
}

func (d *driver) readStream(ctx context.Context, op script.Op) (client.Outcome, error) {
	answer := d.client.Stream(ctx, submitted(op))
	for piece, err := range answer.Pieces() {
		if err != nil {
			return client.Outcome{}, err
		}
		d.emit(script.Event{Ev: "item", Call: op.Number, Text: string(piece)})
		if op.AfterPiece == "stall" {
			<-ctx.Done()
		}
		if op.AfterPiece == "leave" {
			break
		}
	}
	return answer.Result()
}
