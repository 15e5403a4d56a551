package core

import (
	"bytes"
	"encoding/binary"
)

// batchBytes ends a batch: its last message is the one that brings it to this size.
const batchBytes = 256 << 10

var pongStart = []byte(`{"version":1,"type":"pong"`)

// Outbox has the frames that wait for the socket. They leave in order, a batch at a time, so that a pong waits behind
// at most one large message.
type Outbox struct {
	pongs   []byte
	batches [][]byte
}

// Add appends whole frames.
func (o *Outbox) Add(frames []byte) {
	for len(frames) > 0 {
		frame := frames[:headerBytes+binary.BigEndian.Uint32(frames)]
		frames = frames[len(frame):]
		switch last := len(o.batches) - 1; {
		case bytes.HasPrefix(frame[headerBytes:], pongStart):
			o.pongs = append(o.pongs, frame...)
		case last >= 0 && len(o.batches[last]) < batchBytes:
			o.batches[last] = append(o.batches[last], frame...)
		default:
			o.batches = append(o.batches, bytes.Clone(frame))
		}
	}
}

// Take removes the next batch, and tells whether more are waiting.
func (o *Outbox) Take() (batch []byte, hasMore bool) {
	if len(o.pongs) > 0 {
		batch, o.pongs = o.pongs, nil
	} else if len(o.batches) > 0 {
		batch, o.batches[0] = o.batches[0], nil
		o.batches = o.batches[1:]
	}
	return batch, len(o.batches) > 0
}
