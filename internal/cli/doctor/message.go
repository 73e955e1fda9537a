package doctor

import (
	"context"
	"fmt"

	"github.com/dustin/go-humanize"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
)

// largest returns the size of the largest message to try, in bytes, or the reason why
// none is tried.
func (e *examination) largest() (n int, why string) {
	own := int(max(e.info.GetLimits().GetMaxMessageBytes(), e.limits.GetMaxMessageBytes()))
	switch {
	case e.o.Largest < 0:
		return 0, "not asked for"
	case e.o.Largest > 0 && own > 0:
		return min(e.o.Largest, own), ""
	case e.o.Largest > 0:
		return e.o.Largest, ""
	case own == 0:
		return 0, "this caller may not see the balancer's limit"
	}
	return own, ""
}

// messages finds the size of the largest message that passes.
func (e *examination) messages(ctx context.Context) {
	most, why := e.largest()
	if why != "" {
		e.skip("message", "%s", why)
		return
	}
	failure := e.send(ctx, most)
	if failure == nil {
		e.found(Finding{
			Check: "message", Status: OK, Said: humanize.IBytes(uint64(most)) + " pass, the largest that was tried",
			Values: map[string]any{"passes_bytes": most},
		})
		return
	}
	passes, fails := 0, most
	for fails-passes > max(passes/64, 1<<10) && ctx.Err() == nil {
		middle := passes + (fails-passes)/2
		if err := e.send(ctx, middle); err != nil {
			fails, failure = middle, err
		} else {
			passes = middle
		}
	}
	if ctx.Err() != nil {
		return
	}
	e.addFault(fault{kind: tooLarge})
	const digits = 4 // with fewer, the two sizes could look the same
	f := Finding{
		Check: "message", Status: Fail,
		Said: fmt.Sprintf("%s pass and %s do not (%s), while the balancer takes %s",
			humanize.IBytesN(uint64(passes), digits), humanize.IBytesN(uint64(fails), digits), errorText(failure), humanize.IBytes(uint64(most))),
		Do:     "lift the limit on the size of requests in the proxies in between; until then, submit smaller payloads",
		Values: map[string]any{"passes_bytes": passes, "fails_bytes": fails, "tried_bytes": most},
	}
	if status.Code(failure) == codes.DeadlineExceeded {
		f.Do = "it took too long: the way is slow (give a longer --timeout), or something on it holds large messages back"
	}
	e.found(f)
}

// send makes a call of the given size, which the balancer refuses after reading it all.
// It returns an error if the call did not reach the balancer.
func (e *examination) send(ctx context.Context, bytes int) error {
	limited, cancel := context.WithTimeout(ctx, 3*e.o.Timeout)
	defer cancel()
	req := &pb.SubmitRequest{}
	req.Payload = make([]byte, max(bytes-8, 0))
	for over := proto.Size(req) - bytes; over != 0 && len(req.Payload) >= over; over = proto.Size(req) - bytes {
		req.Payload = make([]byte, len(req.Payload)-over)
		if over > 0 { // a shorter length field can leave a gap of one byte
			break
		}
	}
	_, err := pb.NewTaskServiceClient(e.conn).Submit(limited, req, grpc.MaxCallSendMsgSize(bytes+1<<10))
	if info(err) != nil {
		return nil // the balancer itself has answered
	}
	if err == nil {
		return status.Error(codes.Internal, "a task without a function was answered with OK; the balancer has not read it")
	}
	return err
}

const (
	volumeFrameSize = 256 << 10 // bytes in a frame
	// maxUnanswered is the number of frames that may be unanswered at a time. It limits the
	// memory used.
	maxUnanswered = 16
)

// volume checks whether a stream is cut after a total number of bytes: some proxies
// have such a limit.
func (e *examination) volume(ctx context.Context) {
	most, why := e.largest()
	switch {
	case why != "":
		e.skip("volume", "%s", why)
		return
	case !e.maySubmit:
		e.skip("volume", "this caller may not submit")
		return
	case e.hasFault(tooLarge):
		e.skip("volume", "a single message is too large already")
		return
	}
	limited, cancel := context.WithTimeout(ctx, 6*e.o.Timeout)
	defer cancel()
	total := 2 * most
	passed, err := sendVolume(limited, e.conn, total, min(volumeFrameSize, max(most/2, 1)))
	if ctx.Err() != nil {
		return
	}
	if err == nil {
		e.found(Finding{
			Check: "volume", Status: OK, Said: humanize.IBytes(uint64(passed)) + " pass on one stream",
			Values: map[string]any{"passed_bytes": passed},
		})
		return
	}
	f := Finding{
		Check: "volume", Status: Fail,
		Said:   fmt.Sprintf("a stream was cut after %s of %s: %s", humanize.IBytes(uint64(passed)), humanize.IBytes(uint64(total)), errorText(err)),
		Do:     "a client's stream has no end: lift the limit on what one request may carry in all",
		Values: map[string]any{"passed_bytes": passed, "tried_bytes": total},
	}
	if status.Code(err) == codes.DeadlineExceeded {
		f.Status, f.Do = Warn, "it took too long: the way is slow (give a longer --timeout)"
	} else {
		e.addFault(fault{kind: volumeCut})
	}
	e.found(f)
}

func (e *examination) hasFault(k kind) bool {
	for _, t := range e.faults {
		if t.kind == k {
			return true
		}
	}
	return false
}

// sendVolume sends tasks of size bytes, which the balancer refuses, until it has received
// answers for total bytes.
func sendVolume(ctx context.Context, conn *grpc.ClientConn, total, size int) (passed int, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, _, err := openSubmit(ctx, conn)
	if err != nil {
		return 0, err
	}
	frame := refusable(0, make([]byte, size))
	frames := (total + size - 1) / size
	for sent, answered := 0, 0; answered < frames; {
		for ; sent < frames && sent-answered < maxUnanswered; sent++ {
			frame.Tasks[0].Number = uint64(sent) + 1
			if stream.Send(frame) != nil {
				break // Recv returns the reason
			}
		}
		resp, err := stream.Recv()
		if err != nil {
			return passed, err
		}
		answered += len(resp.GetOutcomes())
		passed = min(answered*size, total)
	}
	return passed, stream.CloseSend()
}
