package core

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

type (
	// Replied (event): the broker answered a request. Refusal is nil where it was served.
	Replied struct {
		Request *Request
		*Message
		Refusal *Refusal
	}
	// Pushed (event): the broker sent `job_settled` or `job_progress`.
	Pushed struct{ *Message }
	// Forgotten (event): the broker does not know a watched job, or not any more.
	Forgotten struct{ JobID string }
)

// The lines in which requests wait to be sent.
const (
	largeLine = iota
	hastyLine
	patientLine
)

// windowBytes paces large requests: the next one waits while this much of them has no reply. Small requests, such as
// cancels, go on meanwhile.
const windowBytes = 1 << 20

// Client keeps the requests of a producer until they have their reply, and watches its jobs, over any number of
// connections.
type Client struct {
	connection
	config  Config
	lines   [3][]*Request       // those not yet sent
	sent    map[string]*Request // by request id
	weight  int                 // of the sent requests
	made    uint64
	watched map[string]bool
	early   map[string]bool // jobs that ended before the reply to their `enqueue`
}

// NewClient makes a client.
func NewClient(config Config) *Client {
	c := &Client{config: config, sent: map[string]*Request{}, watched: map[string]bool{}, early: map[string]bool{}}
	c.connection = connection{owner: c, random: config.Random, terms: Terms{Limits: tayLimits}}
	return c
}

// Up tells whether the broker is connected now.
func (c *Client) Up() bool { return c.phase == up }

// Add sends a request as soon as the broker is connected. The event Replied follows, unless Drop comes first.
func (c *Client) Add(now time.Time, request *Request) {
	c.now = now
	c.made++
	request.number = c.made
	if id, ok := request.Fields["job_id"].(string); ok {
		request.JobID = id
	}
	c.enqueue(request)
	c.fill()
}

// Drop forgets a request whose reply nobody waits for any more.
func (c *Client) Drop(request *Request) {
	request.isDone = true
	// A broker that reads nothing must not make us keep large arguments.
	if request.weight() > 0 {
		c.lines[largeLine] = slices.DeleteFunc(c.lines[largeLine], func(other *Request) bool { return other == request })
	}
}

// Watch follows a job that was made before: the event Pushed or Forgotten follows. The jobs of `enqueue` are watched by
// themselves.
func (c *Client) Watch(now time.Time, jobID string) {
	c.now = now
	c.watched[jobID] = true
	if c.phase == up {
		c.watch([]string{jobID})
	}
}

// Close ends the connection for good.
func (c *Client) Close(now time.Time) {
	c.now = now
	c.end(nil)
}

func (c *Client) watch(jobIDs []string) {
	if !c.terms.Extension {
		return
	}
	// The broker refuses a whole `watch` for one malformed id, which would fail the other jobs too.
	var valid []string
	for _, jobID := range jobIDs {
		if IsJobID(jobID) {
			valid = append(valid, jobID)
		} else {
			c.forget(jobID)
		}
	}
	if len(valid) > 0 {
		c.Add(c.now, &Request{Kind: "watch", Fields: map[string]any{"job_ids": valid}})
	}
}

func (c *Client) forget(jobID string) {
	delete(c.watched, jobID)
	c.event(Forgotten{jobID})
}

// IsJobID tells whether a text is 32 lower-case hex digits, not all zero.
func IsJobID(id string) bool {
	return len(id) == 32 && strings.Trim(id, "0123456789abcdef") == "" && strings.Trim(id, "0") != ""
}

func (c *Client) enqueue(request *Request) {
	isSameJob := func(other *Request) bool { return request.JobID != "" && other.JobID == request.JobID }
	line := hastyLine
	switch {
	case c.phase == up && request.weight() > c.terms.MaxFrameBytes:
		// It fails without waiting for other large requests.
	case request.weight() > 0, slices.ContainsFunc(c.lines[largeLine], isSameJob):
		line = largeLine
	case request.IsPatient:
		line = patientLine
	}
	c.lines[line] = append(c.lines[line], request)
}

// fill sends what the broker takes. One place stays free of patient requests.
func (c *Client) fill() {
	places := c.terms.MaxOutstandingRequests
	for line, most := range []int{largeLine: places, hastyLine: places, patientLine: places - 1} {
		for c.phase == up && len(c.lines[line]) > 0 && len(c.sent) < most {
			request := c.lines[line][0]
			if line == largeLine && request.weight() > 0 && c.weight >= windowBytes {
				break
			}
			c.lines[line][0] = nil
			c.lines[line] = c.lines[line][1:]
			if !request.isDone {
				c.sendRequest(request)
			}
		}
	}
}

func (c *Client) sendRequest(request *Request) {
	if fault := c.unsendable(request); fault != nil {
		c.event(Replied{request, &Message{}, &Refusal{Request: request.Kind, Fault: *fault}})
		return
	}
	var fields []field
	for _, name := range slices.Sorted(maps.Keys(request.Fields)) {
		fields = append(fields, field{name, request.Fields[name]})
	}
	if request.Kind == "enqueue" && c.terms.Extension {
		fields = append(fields, field{"watch", true})
	}
	start := len(c.out)
	id := c.send(request.Kind, fields...)
	if size := len(c.out) - start - headerBytes; size > c.terms.MaxFrameBytes {
		// It would end this connection, and each new one on which it is repeated.
		c.out = c.out[:start]
		c.event(Replied{request, &Message{}, request.tooLarge(size, c.terms.MaxFrameBytes)})
		return
	}
	c.sent[id] = request
	c.weight += request.weight()
}

// unsendable returns why a broker without the extension cannot take a request, or nil.
func (c *Client) unsendable(request *Request) *Fault {
	if c.terms.Extension {
		return nil
	}
	if request.IsExtended {
		return &Fault{Code: "not_supported", Message: "the broker does not speak " + Extension}
	}
	if err := checkForTay(request.Fields); err != nil {
		return &Fault{Code: "value_limit", Message: err.Error()}
	}
	return nil
}

func (c *Client) hello() []field {
	return []field{
		{"mode", "client"},
		{"runtime_id", c.config.RuntimeID},
		{"max_concurrency", 0},
		{"extensions", []string{Extension}},
		{"pid", c.config.PID},
		{"software", c.config.Software},
		{"from_job", c.config.FromJob},
	}
}

func (c *Client) greeted(*Message) { c.prepared() }

func (c *Client) connected() {
	c.fill()
	for jobIDs := range slices.Chunk(slices.Sorted(maps.Keys(c.watched)), maxWatchedJobs) {
		c.watch(jobIDs)
	}
}

func (c *Client) disconnected(error) {
	again := slices.Collect(maps.Values(c.sent))
	for _, request := range again {
		if request.IsOnce && !request.isDone {
			request.isDone = true
			lost := &Refusal{Request: request.Kind}
			lost.Code, lost.Message = "unknown_outcome", "the connection was lost before the reply"
			c.event(Replied{request, &Message{}, lost})
		}
	}
	for line := range c.lines {
		again = append(again, c.lines[line]...)
		c.lines[line] = nil
	}
	slices.SortFunc(again, func(a, b *Request) int { return cmp.Compare(a.number, b.number) })
	for _, request := range again {
		// `connected` asks for all watched jobs again.
		if !request.isDone && request.Kind != "watch" {
			c.enqueue(request)
		}
	}
	clear(c.sent)
	c.weight = 0
	clear(c.early)
}

func (c *Client) received(message *Message) {
	if message.Type == "job_settled" || message.Type == "job_progress" {
		if message.Type == "job_settled" {
			if !c.watched[message.JobID] {
				c.early[message.JobID] = true
			}
			delete(c.watched, message.JobID)
		}
		c.event(Pushed{message})
		return
	}
	request := c.sent[message.RequestID]
	if request == nil {
		return
	}
	delete(c.sent, message.RequestID)
	if request.weight() > 0 {
		c.weight -= request.weight()
		for _, waiting := range c.lines[largeLine] {
			waiting.AdvancedAt = c.now
		}
	}
	switch failure := request.replyError(message, c.terms); {
	case request.Kind == "watch":
		unknown := message.Unknown
		if message.Type == "error" {
			unknown = request.Fields["job_ids"].([]string)
		}
		for _, jobID := range unknown {
			c.forget(jobID)
		}
	case request.isDone:
	case failure != nil:
		c.event(Replied{request, message, failure})
	default:
		if message.Type == "enqueued" && c.terms.Extension {
			if !c.early[message.JobID] {
				c.watched[message.JobID] = true
			}
			delete(c.early, message.JobID)
		}
		c.event(Replied{request, message, nil})
	}
	c.fill()
}

func (c *Client) next() time.Time { return time.Time{} }
func (c *Client) proceed()        {}
func (c *Client) over()           {}
