package core

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"
)

const headerBytes = 4

// frameReader cuts a byte stream into payloads. It holds only bytes that were received, whatever a header announces.
type frameReader struct {
	bytes []byte
	from  int // where the unread bytes begin
	limit int
}

func (r *frameReader) push(bytes []byte) {
	if r.from > len(r.bytes)/2 || r.from == len(r.bytes) {
		r.bytes = r.bytes[:copy(r.bytes, r.bytes[r.from:])]
		r.from = 0
	}
	r.bytes = append(r.bytes, bytes...)
}

// next returns the next payload, or nil when it has not arrived completely. It is valid until the next push.
func (r *frameReader) next() ([]byte, error) {
	unread := r.bytes[r.from:]
	if len(unread) < headerBytes {
		return nil, nil
	}
	length := int64(binary.BigEndian.Uint32(unread))
	if length == 0 {
		return nil, errors.New("an empty frame")
	}
	if length > int64(r.limit) {
		return nil, fmt.Errorf("a frame of %d bytes; the limit is %d", length, r.limit)
	}
	end := headerBytes + length
	if int64(len(unread)) < end {
		return nil, nil
	}
	r.from += int(end)
	return unread[headerBytes:end], nil
}

// Message is any message of a broker. Fields that a message does not have are zero.
type Message struct {
	Version   int    `json:"version"`
	V         int    `json:"v"`
	Type      string `json:"type"`
	RequestID string `json:"request_id"`
	Error     *Fault `json:"error"`

	ReservationID string          `json:"reservation_id"`
	ExecutionID   string          `json:"execution_id"`
	JobID         string          `json:"job_id"`
	Task          string          `json:"task"`
	Args          json.RawMessage `json:"args"`
	TimeoutMS     int64           `json:"timeout_ms"`
	FullTimeoutMS int64           `json:"full_timeout_ms"`
	Attempt       int             `json:"attempt"`
	SessionID     string          `json:"session_id"`
	Reason        string          `json:"reason"`
	Kill          bool            `json:"kill"`
	PingID        string          `json:"ping_id"`

	Cwd       string              `json:"cwd"`
	Uses      map[string]int      `json:"uses"`
	Exclusive bool                `json:"exclusive"`
	Units     map[string][]string `json:"units"`
	After     []Dependency        `json:"after"`

	Extensions  []string `json:"extensions"`
	SessionsDir string   `json:"sessions_dir"`
	Limits      Limits   `json:"limits"`
	Resume      []struct {
		ExecutionID string `json:"execution_id"`
		Wanted      bool   `json:"wanted"`
	} `json:"resume"`

	State      string          `json:"state"`
	Status     string          `json:"status"`
	Result     json.RawMessage `json:"result"`
	Progress   json.RawMessage `json:"progress"`
	Job        json.RawMessage `json:"job"`
	Session    json.RawMessage `json:"session"`
	Schedule   json.RawMessage `json:"schedule"`
	Data       json.RawMessage `json:"data"`
	NextCursor string          `json:"next_cursor"`
	Stopped    bool            `json:"stopped"`
	Conflict   bool            `json:"conflict"`
	Revived    []string        `json:"revived"`
	Unknown    []string        `json:"unknown"`
}

// Dependency is an entry of `execute.after`. Without ResultJSON and Error they did not fit.
type Dependency struct {
	JobID      string `json:"job_id"`
	State      string `json:"state"`
	Failed     bool   `json:"failed"`
	Skipped    bool   `json:"skipped"`
	ResultJSON string `json:"result_json"`
	Error      *Fault `json:"error"`
}

// Fault is the `error` of a message: a refusal of the broker, or why a job did not succeed.
type Fault struct {
	Code      string          `json:"code"`
	Type      string          `json:"type"`
	Message   string          `json:"message"`
	Reason    string          `json:"reason"`
	Traceback string          `json:"traceback"`
	Retryable bool            `json:"retryable"`
	Details   json.RawMessage `json:"details"`
	// Error is the kept error of the job, for `task_failed` and `job_cancelled`.
	Error *Fault `json:"error"`
}

func readMessage(payload []byte) (*Message, error) {
	if !utf8.Valid(payload) {
		return nil, errors.New("a frame that is not UTF-8")
	}
	message := &Message{}
	if err := json.Unmarshal(payload, message); err != nil {
		return nil, fmt.Errorf("a frame that is not understood: %w", err)
	}
	if message.Version != 1 && message.V != 1 {
		return nil, errors.New("a message of another version")
	}
	return message, nil
}

// field is one member of an outgoing message. An empty text is left out; a json.RawMessage is sent byte for byte.
type field struct {
	name  string
	value any
}

// appendMessage appends a framed message.
func appendMessage(out []byte, kind, requestID string, fields []field) []byte {
	start := len(out)
	out = append(out, `0000{"version":1,"type":"`...)
	out = append(out, kind...)
	out = append(out, `","request_id":"`...)
	out = append(out, requestID...)
	out = append(out, '"')
	for _, field := range fields {
		if field.value == "" {
			continue
		}
		text, err := Marshal(field.value)
		if err != nil {
			text = []byte("null")
		}
		out = append(out, `,"`...)
		out = append(out, field.name...)
		out = append(out, `":`...)
		out = append(out, text...)
	}
	out = append(out, '}')
	binary.BigEndian.PutUint32(out[start:], uint32(len(out)-start-headerBytes))
	return out
}
