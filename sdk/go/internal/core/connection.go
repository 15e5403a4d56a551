package core

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"
)

// Pauses between dials, and how long a dial with its handshake may take.
const (
	firstRest     = 50 * time.Millisecond
	longestRest   = 2 * time.Second
	handshakeTime = 30 * time.Second
)

type phase int

// The order of events: idle → dialing → greeting → preparing → up → resting → dialing …
const (
	idle phase = iota
	dialing
	greeting
	preparing
	up
	resting
	ended
)

// Event is what a driver must do or may log, in order: one of the types of this package that say so.
type Event any

type (
	// Dial (event): connect to the broker's socket, then call Opened or Lost.
	Dial struct{}
	// HangUp (event): write what is left, then close the socket.
	HangUp struct{}
	// Connected (event): the broker accepted the handshake.
	Connected struct{}
	// Disconnected (event): there is no connection, and another dial follows.
	Disconnected struct{ Reason error }
	// Ended (event): no other dial follows. Reason is nil after an orderly stop.
	Ended struct{ Reason error }
)

// Refusal is an error reply of the broker.
type Refusal struct {
	Fault
	// Request is the type of the refused message; empty when the broker ended the connection.
	Request string
	// isLocal: this SDK has found the fault, not the broker.
	isLocal bool
}

func (r *Refusal) Error() string {
	if r.isLocal {
		return r.Message
	}
	if r.Request == "" {
		return "the broker ended the connection: " + cmp.Or(r.Message, r.Code)
	}
	return "the broker refused " + r.Request + ": " + cmp.Or(r.Message, r.Reason, r.Code)
}

// owner is the side of a connection: an executor or a client.
type owner interface {
	// hello returns the fields of `hello` besides those of every peer.
	hello() []field
	// greeted: the broker accepted hello. Call prepared when everything is registered.
	greeted(reply *Message)
	connected()
	disconnected(reason error)
	received(message *Message)
	// proceed does what is due. It is called after every input, and at the time that next names (zero: never).
	proceed()
	next() time.Time
	over()
}

// connection keeps a connection to a broker. It never touches a socket, a clock or a goroutine: the driver passes the
// time and the bytes in, and takes bytes and events out.
//
// The rests between dials also grow when connections end soon after their handshake, because our own messages may be
// the reason. They are short again after an accepted report, or when a connection lasted as long as the longest rest.
type connection struct {
	owner    owner
	random   func() float64
	now      time.Time
	phase    phase
	attempts int
	alarm    time.Time
	frames   frameReader
	out      []byte
	events   []Event
	requests uint64
	helloID  string
	terms    Terms
}

// Terms returns those of the current or last connection.
func (c *connection) Terms() Terms { return c.terms }

// Take returns the bytes to write and the events since the last call, and when to call Rang; zero means never.
func (c *connection) Take() (out []byte, events []Event, alarm time.Time) {
	out, events = c.out, c.events
	c.out, c.events = nil, nil
	return out, events, earlier(c.alarm, c.owner.next())
}

// Start begins to dial.
func (c *connection) Start(now time.Time) {
	c.now = now
	if c.phase == idle {
		c.dial()
	}
}

// Opened: the socket is connected.
func (c *connection) Opened(now time.Time) {
	c.now = now
	if c.phase != dialing {
		// The connection comes too late.
		c.event(HangUp{})
		return
	}
	c.phase = greeting
	c.frames = frameReader{limit: tayLimits.MaxFrameBytes}
	c.helloID = c.send("hello", c.owner.hello()...)
}

// Lost: the dial failed, or the connection ended.
func (c *connection) Lost(now time.Time, reason error) {
	c.now = now
	c.lose(reason)
	c.owner.proceed()
}

// Rang: the time of the alarm has come.
func (c *connection) Rang(now time.Time) {
	c.now = now
	if !c.alarm.IsZero() && !now.Before(c.alarm) {
		c.alarm = time.Time{}
		switch c.phase {
		case resting:
			c.dial()
		case up:
			c.attempts = 0
		case dialing, greeting, preparing:
			c.lose(errors.New("the broker did not finish the handshake in time"))
		}
	}
	c.owner.proceed()
}

// Received: the broker sent these bytes.
func (c *connection) Received(now time.Time, bytes []byte) {
	c.now = now
	c.frames.push(bytes)
	for c.live() {
		payload, err := c.frames.next()
		if payload == nil && err == nil {
			break
		}
		var message *Message
		if err == nil {
			message, err = readMessage(payload)
		}
		if err != nil {
			c.lose(fmt.Errorf("the broker sent %w", err))
			break
		}
		c.dispatch(message)
	}
	c.owner.proceed()
}

func (c *connection) dispatch(message *Message) {
	switch {
	case message.Type == "error" && message.RequestID == "":
		c.lose(refusal("", message))
	case message.Type == "ping":
		c.send("pong", field{"ping_id", message.PingID})
	case message.RequestID != c.helloID || c.phase != greeting:
		c.owner.received(message)
	case message.Type == "error":
		c.refused(refusal("hello", message))
	default:
		c.phase = preparing
		c.terms = readTerms(message)
		c.frames.limit = c.terms.MaxFrameBytes
		c.owner.greeted(message)
	}
}

func refusal(request string, message *Message) *Refusal {
	refused := &Refusal{Request: request}
	if message.Error != nil {
		refused.Fault = *message.Error
	}
	return refused
}

// refused: without its handshake a connection is of no use. Some refusals pass.
func (c *connection) refused(reason *Refusal) {
	if faults[reason.Code] == laterFine {
		c.lose(reason)
	} else {
		c.end(reason)
	}
}

// prepared: everything is registered.
func (c *connection) prepared() {
	if c.phase != preparing {
		return
	}
	c.phase = up
	c.alarm = c.now.Add(longestRest)
	c.event(Connected{})
	c.owner.connected()
}

func (c *connection) dial() {
	c.phase = dialing
	c.alarm = c.now.Add(handshakeTime)
	c.event(Dial{})
}

func (c *connection) lose(reason error) {
	if !c.live() {
		return
	}
	c.phase = resting
	full := min(float64(longestRest), float64(firstRest)*math.Pow(2, float64(c.attempts)))
	c.alarm = c.now.Add(time.Duration(full * (0.5 + c.random()/2)))
	c.attempts++
	c.out = nil
	c.event(HangUp{})
	c.event(Disconnected{reason})
	c.owner.disconnected(reason)
}

// end hangs up for good. Bytes that were sent before still leave.
func (c *connection) end(reason error) {
	if c.phase == ended {
		return
	}
	c.phase = ended
	c.alarm = time.Time{}
	c.event(HangUp{})
	c.event(Ended{reason})
	c.owner.over()
}

func (c *connection) live() bool { return c.phase >= dialing && c.phase <= up }

// open tells whether messages other than hello may be sent.
func (c *connection) open() bool { return c.phase == preparing || c.phase == up }

func (c *connection) event(event Event) { c.events = append(c.events, event) }

// send sends a message and returns its request id. No id is used twice in the life of a process.
func (c *connection) send(kind string, fields ...field) string {
	c.requests++
	id := strconv.FormatUint(c.requests, 36)
	c.out = appendMessage(c.out, kind, id, fields)
	return id
}

// earlier returns the earlier of two times; zero means never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}
