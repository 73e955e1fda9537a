package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// webCaller makes one request at a time, on a connection that it keeps.
type webCaller struct{ *http.Client }

func newWebCaller() webCaller { return webCaller{&http.Client{Transport: &http.Transport{}}} }

func (c webCaller) post(ctx context.Context, url string, read func(io.Reader) error) error {
	return c.do(ctx, http.MethodPost, url, smallReply, read)
}

func (c webCaller) do(ctx context.Context, method, url string, body []byte, read func(io.Reader) error) error {
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := c.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", url, resp.Status)
	}
	return read(resp.Body)
}

func (c webCaller) reply(ctx context.Context, url string) error {
	return c.post(ctx, url, func(body io.Reader) error {
		got, err := io.ReadAll(body)
		if err == nil && !bytes.Equal(got, smallReply) {
			err = fmt.Errorf("%s answers %q", url, got)
		}
		return err
	})
}

// awaitReply waits until a front has found its source.
func awaitReply(ctx context.Context, url string) error {
	c := newWebCaller()
	defer c.CloseIdleConnections()
	return await(ctx, func() error { return c.reply(ctx, url) })
}

// await repeats try until it succeeds. If ctx ends first, await returns the last error.
func await(ctx context.Context, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
}

// pieceTimes is what one caller has measured.
type pieceTimes struct{ first, delays []time.Duration }

// read adds the times of an answer that was requested at began. It fails unless all pieces come.
func (p *pieceTimes) read(body io.Reader, began time.Time) error {
	const stampDigits = 19
	lines, pieces := bufio.NewScanner(body), 0
	for lines.Scan() {
		_, stamp, _ := bytes.Cut(lines.Bytes(), []byte(stampPrefix))
		if len(stamp) < stampDigits {
			continue
		}
		now := time.Now()
		made, err := strconv.ParseInt(string(stamp[:stampDigits]), 10, 64)
		if err != nil {
			return err
		}
		if pieces == 0 {
			p.first = append(p.first, now.Sub(began))
		}
		p.delays = append(p.delays, now.Sub(time.Unix(0, made)))
		pieces++
	}
	if lines.Err() == nil && pieces != answerPieces {
		return fmt.Errorf("an answer has %d pieces of %d", pieces, answerPieces)
	}
	return lines.Err()
}

// measureStreams lets each of the callers read so many answers in a row, after one that opens its connection.
func measureStreams(ctx context.Context, f front, callers, answers int) (cells, error) {
	all, times := make([]webCaller, callers), make([]pieceTimes, callers)
	for i := range all {
		all[i] = newWebCaller()
		defer all[i].CloseIdleConnections()
	}
	readAll := func(answers int) error {
		clear(times)
		return sideBySide(ctx, callers, func(ctx context.Context, i int) (err error) {
			// The callers begin throughout one answer, and throughout the interval between its pieces.
			time.Sleep((answerPieces + 1) * pieceInterval * time.Duration(i) / time.Duration(callers))
			for n := 0; n < answers && err == nil; n++ {
				began := time.Now()
				err = all[i].post(ctx, f.streamURL, func(body io.Reader) error { return times[i].read(body, began) })
			}
			return err
		})
	}
	if err := readAll(1); err != nil {
		return nil, err
	}
	before := runTime(f.pids)
	if err := readAll(answers); err != nil {
		return nil, err
	}
	used := runTime(f.pids) - before
	var first, delays []time.Duration
	for _, t := range times {
		first, delays = append(first, t.first...), append(delays, t.delays...)
	}
	return cells{
		firstPieceTime.title: percentile(first, 50), pieceDelay.title: percentile(delays, 50),
		pieceDelayTail.title: percentile(delays, 99), pieceCost.title: used / float64(len(delays)),
	}, nil
}

// measureReplies makes small requests for a window: first one at a time, then 32, and then 256.
func measureReplies(ctx context.Context, f front, window time.Duration) (cells, error) {
	alone, err := requestFor(ctx, f.replyURL, 1, window)
	if err != nil {
		return nil, err
	}
	before := runTime(f.pids)
	together, err := requestFor(ctx, f.replyURL, 32, window)
	if err != nil {
		return nil, err
	}
	used, requests := runTime(f.pids)-before, float64(len(together))
	many, err := requestFor(ctx, f.replyURL, 256, window)
	if err != nil {
		return nil, err
	}
	return cells{
		replyTime.title: percentile(alone, 50), replyRate.title: requests / window.Seconds(),
		replyCost.title: used / requests, manyRate.title: float64(len(many)) / window.Seconds(),
	}, nil
}

// requestFor returns how long each request has taken.
func requestFor(ctx context.Context, url string, callers int, window time.Duration) ([]time.Duration, error) {
	took, end := make([][]time.Duration, callers), time.Now().Add(window)
	err := sideBySide(ctx, callers, func(ctx context.Context, i int) (err error) {
		c := newWebCaller()
		defer c.CloseIdleConnections()
		for more := true; more && err == nil; more = time.Now().Before(end) {
			began := time.Now()
			err = c.reply(ctx, url)
			took[i] = append(took[i], time.Since(began))
		}
		return err
	})
	return slices.Concat(took...), err
}

func sideBySide(ctx context.Context, n int, run func(ctx context.Context, i int) error) error {
	all, ctx := errgroup.WithContext(ctx)
	for i := range n {
		all.Go(func() error { return run(ctx, i) })
	}
	return all.Wait()
}

// runTime returns the microseconds for which the threads of processes have run. It is exact, while processorTime
// counts in steps of 10 ms, but it misses threads that have ended.
func runTime(pids []string) (total float64) {
	for _, pid := range pids {
		files, _ := filepath.Glob("/proc/" + pid + "/task/*/schedstat") // the pattern is valid
		for _, file := range files {
			field, _, _ := strings.Cut(firstLine(file), " ")
			nanoseconds, _ := strconv.ParseFloat(field, 64)
			total += nanoseconds / 1000
		}
	}
	return total
}
