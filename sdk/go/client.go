package reelhost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"time"

	"reelhost/internal/core"
)

const (
	defaultRequestTime = 30 * time.Second
	// firstDialTime is how long a request waits for a broker that was never there.
	firstDialTime = 5 * time.Second
)

// Client makes jobs and follows them. It connects with its first request, connects again by itself, and repeats what
// has no reply yet: every job has an id, so none is made twice. The zero value is ready for use.
type Client struct {
	// Socket is the path of the broker's socket; default: see SocketPath.
	Socket string
	// Timeout is how long a request waits for its reply, also while there is no connection; default 30 s.
	Timeout time.Duration
	// Log is slog.Default where there is none.
	Log *slog.Logger

	once   sync.Once
	core   *core.Client
	link   *link
	closed chan struct{}

	// The lock of the link guards these.
	replies map[*core.Request]chan core.Replied
	jobs    map[string]*watchedJob
	wasUp   bool
	failure error // why there is no connection
}

func (c *Client) open() {
	c.once.Do(func() {
		c.closed = make(chan struct{})
		c.replies = map[*core.Request]chan core.Replied{}
		c.jobs = map[string]*watchedJob{}
		c.core = core.NewClient(core.Config{
			RuntimeID: fmt.Sprintf("client-%d", os.Getpid()),
			PID:       os.Getpid(),
			FromJob:   enclosingJob(),
			Random:    rand.Float64,
		})
		c.link = newLink(c.Socket, c.core, c.perform)
		c.link.do(c.core.Start)
	})
}

// enclosingJob is empty unless the variable holds a job id, because the broker refuses any other value.
func enclosingJob() string {
	id := os.Getenv("REELHOST_JOB_ID")
	if !core.IsJobID(id) {
		return ""
	}
	return id
}

// Close disconnects. Jobs go on, and calls that wait return an error.
func (c *Client) Close() error {
	c.open()
	c.link.do(c.core.Close)
	c.link.lines.Wait()
	return nil
}

func (c *Client) perform(event core.Event) {
	switch event := event.(type) {
	case core.Connected:
		c.wasUp, c.failure = true, nil
	case core.Disconnected:
		c.failure = event.Reason
	case core.Ended:
		c.failure = event.Reason
		close(c.closed)
	case core.Replied:
		if reply := c.replies[event.Request]; reply != nil {
			if event.Refusal == nil && event.Request.OnReply != nil {
				event.Request.OnReply(event.Message)
			}
			reply <- event
		}
	case core.Pushed:
		if job := c.jobs[event.JobID]; job != nil {
			job.pushed(event.Message)
			if job.isSettled {
				delete(c.jobs, event.JobID)
			}
		}
	case core.Forgotten:
		if job := c.jobs[event.JobID]; job != nil {
			delete(c.jobs, event.JobID)
			message := "the broker does not know this job"
			if !core.IsJobID(event.JobID) {
				message = "no job has this id; a whole job id is 32 lower-case hex digits"
			}
			job.settle(nil, &BrokerError{Code: "not_found", Message: message})
		}
	}
}

// request sends a request and waits for the reply. `extra` is how much longer than usual it may take.
func (c *Client) request(ctx context.Context, request *core.Request, extra time.Duration) (*core.Message, error) {
	// A caller that gets an error may try again, which would make the work twice. Cleanup, such as a deferred Cancel or
	// CloseSession, is still sent.
	if ctx.Err() != nil && slices.Contains([]string{"enqueue", "schedule", "retry", "open_session"}, request.Kind) {
		return nil, context.Cause(ctx)
	}
	c.open()
	reply := make(chan core.Replied, 1)
	c.link.do(func(now time.Time) {
		c.replies[request] = reply
		c.core.Add(now, request)
	})
	defer c.link.do(func(time.Time) {
		delete(c.replies, request)
		c.core.Drop(request)
	})
	limit := cmp.Or(c.Timeout, defaultRequestTime) + extra
	late, first := time.After(limit), time.After(min(limit, firstDialTime))
	for {
		select {
		case replied := <-reply:
			if replied.Refusal != nil {
				return replied.Message, publicError(replied.Refusal)
			}
			return replied.Message, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-c.closed:
			if err, _ := c.trouble(); err != nil {
				return nil, err
			}
			return nil, &BrokerError{Code: "client_closed", Message: "the client is closed"}
		case <-first:
			first = nil
			if err, wasUp := c.trouble(); err != nil && !wasUp {
				return nil, err
			}
		case <-late:
			c.link.mu.Lock()
			left := time.Until(request.AdvancedAt.Add(limit))
			c.link.mu.Unlock()
			if left > 0 {
				late = time.After(left)
				continue
			}
			err, wasUp := c.trouble()
			if err != nil && !wasUp {
				return nil, err
			}
			text := fmt.Sprintf("no reply to %s within %s", request.Kind, limit)
			return nil, errors.Join(&BrokerError{Code: "request_timeout", Message: text}, err)
		}
	}
}

// trouble returns why there is no connection, and whether there ever was one.
func (c *Client) trouble() (reason error, wasUp bool) {
	c.link.mu.Lock()
	defer c.link.mu.Unlock()
	return publicError(c.failure), c.wasUp
}
