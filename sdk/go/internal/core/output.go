package core

import (
	"encoding/base64"
	"slices"
	"time"
)

const (
	// maxUnsentBytes holds the broker's default max_output_bytes and the chunks' overhead, so a burst within that
	// limit stays whole.
	maxUnsentBytes = 65 << 20
	// minRoomBytes stays for the latest output, although the batch in flight counts towards maxUnsentBytes.
	minRoomBytes = 4 << 20
	// chunkBytes fits, in base64, into the smallest frame that a broker may have.
	chunkBytes = 32 << 10
	// overheadBytes is what a chunk costs beside its bytes.
	overheadBytes = 256
)

// outputQueue is the output of one execution on its way to the broker. One batch is in flight at a time, and what is
// printed meanwhile forms the next. Chunks stay until the broker has accepted them, so a reconnect loses nothing. A
// handler never waits: over the limit the middle is dropped, and the offsets show the broker the gap.
type outputQueue struct {
	sent, unsent []chunk
	sentBytes    int
	unsentBytes  int
	offset       int64
	awaited      string // the request id of the last message in flight
}

type chunk struct {
	stream string
	offset int64
	data   []byte
}

// Output adds to what a job has printed on `stdout` or `stderr`.
func (e *Executor) Output(now time.Time, executionID, stream string, data []byte) {
	e.now = now
	if run := e.executions[executionID]; run != nil && run.state == running && !run.unwanted {
		run.output.add(stream, data)
		if run.output.awaited == "" {
			e.sendOutput(run)
		}
	}
}

func (e *Executor) sendOutput(run *execution) {
	q := &run.output
	if len(q.unsent) == 0 || !e.open() || e.terms.MaxOutputBytes == 0 {
		return
	}
	delete(e.outputs, q.awaited)
	for _, c := range q.unsent {
		data := base64.StdEncoding.EncodeToString(c.data)
		fields := append(ids(run), field{"stream", c.stream}, field{"offset", c.offset}, field{"data", data})
		q.awaited = e.send("output", fields...)
	}
	e.outputs[q.awaited] = run
	q.sentBytes += q.unsentBytes
	q.sent, q.unsent, q.unsentBytes = append(q.sent, q.unsent...), nil, 0
}

// outputAnswered: the broker has answered all output of the run that was sent.
func (e *Executor) outputAnswered(run *execution) {
	delete(e.outputs, run.output.awaited)
	run.output.sent, run.output.sentBytes, run.output.awaited = nil, 0, ""
	e.sendOutput(run)
}

// rewindOutput: the connection ended, so what was in flight must be sent again.
func (e *Executor) rewindOutput() {
	for _, run := range e.outputs {
		q := &run.output
		q.unsent, q.sent, q.awaited = append(q.sent, q.unsent...), nil, ""
		q.sentBytes, q.unsentBytes = 0, weightOf(q.unsent)
	}
	clear(e.outputs)
}

func (q *outputQueue) add(stream string, data []byte) {
	for len(data) > 0 {
		if n := len(q.unsent); n == 0 || q.unsent[n-1].stream != stream || len(q.unsent[n-1].data) == chunkBytes {
			q.unsent = append(q.unsent, chunk{stream: stream, offset: q.offset})
			q.unsentBytes += overheadBytes
		}
		last := &q.unsent[len(q.unsent)-1]
		count := min(len(data), chunkBytes-len(last.data))
		last.data, data = append(last.data, data[:count]...), data[count:]
		q.offset += int64(count)
		q.unsentBytes += count
		for q.unsentBytes > max(maxUnsentBytes-q.sentBytes, minRoomBytes) {
			q.unsent = slices.Delete(q.unsent, len(q.unsent)/4, len(q.unsent)/2)
			q.unsentBytes = weightOf(q.unsent)
		}
	}
}

func weightOf(chunks []chunk) (bytes int) {
	for _, c := range chunks {
		bytes += len(c.data) + overheadBytes
	}
	return bytes
}
