package reelhost

import (
	"net"
	"runtime"
	"sync"
	"time"

	"reelhost/internal/core"
)

// lastWriteTime is how long the last messages may take to leave after a hang-up.
const lastWriteTime = 2 * time.Second

// protocol is the pure side of a link: an executor or a client of package core.
type protocol interface {
	Start(time.Time)
	Opened(time.Time)
	Received(time.Time, []byte)
	Lost(time.Time, error)
	Rang(time.Time)
	Take() ([]byte, []core.Event, time.Time)
}

// link gives the protocol a socket, a clock and a timer. None of the user's code runs in its goroutines.
type link struct {
	protocol protocol
	// perform does what an event asks for, besides dialing and hanging up. It must not block.
	perform func(core.Event)
	socket  string

	mu    sync.Mutex
	line  *line // nil while there is no connection
	timer *time.Timer
	alarm time.Time
	lines sync.WaitGroup // dials, and connections that still send
}

// line is one connection, and what waits to be written to it.
type line struct {
	conn    net.Conn
	unsent  core.Outbox
	hungUp  bool
	changed chan struct{}
}

// wake tells the writer of a change.
func (l *line) wake() {
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

func newLink(socket string, protocol protocol, perform func(core.Event)) *link {
	l := &link{socket: socket, protocol: protocol, perform: perform}
	l.timer = time.AfterFunc(time.Hour, func() { l.do(protocol.Rang) })
	l.timer.Stop()
	return l
}

// do gives the protocol one input, and does what it asks for.
func (l *link) do(input func(now time.Time)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.step(input)
}

func (l *link) step(input func(now time.Time)) {
	input(time.Now())
	out, events, alarm := l.protocol.Take()
	if len(out) > 0 && l.line != nil {
		l.line.unsent.Add(out)
		l.line.wake()
	}
	for _, event := range events {
		switch event.(type) {
		case core.Dial:
			l.lines.Add(1)
			go l.dial()
		case core.HangUp:
			if l.line != nil {
				l.line.hungUp = true
				l.line.conn.SetWriteDeadline(time.Now().Add(lastWriteTime))
				l.line.wake()
				l.line = nil
			}
		default:
			l.perform(event)
		}
	}
	if !alarm.Equal(l.alarm) {
		l.alarm = alarm
		l.timer.Stop()
		if !alarm.IsZero() {
			l.timer.Reset(time.Until(alarm))
		}
	}
}

func (l *link) dial() {
	conn, err := dialBroker(l.socket)
	if err != nil {
		l.lines.Done()
		l.do(func(now time.Time) { l.protocol.Lost(now, err) })
		return
	}
	line := &line{conn: conn, changed: make(chan struct{}, 1)}
	go l.write(line)
	l.mu.Lock()
	l.line = line
	l.step(l.protocol.Opened)
	l.mu.Unlock()
	l.read(line)
}

// read ends with the connection.
func (l *link) read(line *line) {
	buffer := make([]byte, 64*1024)
	for {
		count, err := line.conn.Read(buffer)
		l.mu.Lock()
		if count > 0 && l.line == line {
			l.step(func(now time.Time) { l.protocol.Received(now, buffer[:count]) })
		}
		if err != nil && l.line == line {
			l.step(func(now time.Time) { l.protocol.Lost(now, errClosed) })
		}
		isOver := l.line != line
		l.mu.Unlock()
		if isOver {
			return
		}
	}
}

// write sends what waits, a batch at a time. After a hang-up it sends the rest and closes the connection.
func (l *link) write(line *line) {
	defer l.lines.Done()
	defer line.conn.Close()
	for range line.changed {
		// Jobs that end at once then report in the same write.
		runtime.Gosched()
		l.mu.Lock()
		batch, hasMore := line.unsent.Take()
		isLast := line.hungUp && !hasMore
		l.mu.Unlock()
		if hasMore {
			line.wake()
		}
		// The reader learns of a broken connection too.
		if _, err := line.conn.Write(batch); err != nil || isLast {
			return
		}
	}
}
