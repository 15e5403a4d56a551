package core

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

// Request is a request of a producer. Unless IsOnce, it may be sent twice: one that makes something carries its id.
type Request struct {
	Kind string
	// Fields are those of the message besides its envelope. An empty text is left out.
	Fields map[string]any
	// IsPatient: the reply may take long. Other requests do not wait for it.
	IsPatient bool
	// IsExtended: the request has no meaning without the extension.
	IsExtended bool
	// IsOnce: the request fails as `unknown_outcome` if the connection ends before the reply.
	IsOnce bool
	// OnReply is for the driver, which calls it with a successful reply before it performs the next event.
	OnReply func(*Message)
	// JobID is the job that the request is about; default: its field `job_id`.
	JobID string
	// AdvancedAt is when the broker last answered a large request that this one had to wait for.
	AdvancedAt time.Time

	number uint64
	isDone bool
}

// largeBytes is the size of the arguments from which a request counts as large.
const largeBytes = 64 << 10

// weight is the size of a large request's arguments, and 0 for any other request.
func (r *Request) weight() int {
	if args, _ := r.Fields["args"].(json.RawMessage); len(args) >= largeBytes {
		return len(args)
	}
	return 0
}

// replyError returns the error for a reply that is a refusal or names another job, or nil.
func (r *Request) replyError(reply *Message, terms Terms) *Refusal {
	if reply.Type == "error" {
		return refusal(r.Kind, reply)
	}
	// A step may be replayed, and Tay's specification leaves open how a broker derives the id of a submission.
	options, _ := r.Fields["options"].(map[string]any)
	if r.JobID == "" || options["parent"] != nil || (options["submission_id"] != nil && !terms.Extension) {
		return nil
	}
	named := struct{ ID string }{reply.JobID}
	if named.ID == "" {
		json.Unmarshal(reply.Job, &named)
	}
	if named.ID == "" || strings.EqualFold(named.ID, r.JobID) {
		return nil
	}
	text := fmt.Sprintf("the request was about job %s, but its reply names job %s", r.JobID, named.ID)
	return &Refusal{Request: r.Kind, Fault: Fault{Code: "protocol_violation", Message: text}, isLocal: true}
}

func (r *Request) tooLarge(size, limit int) *Refusal {
	text := fmt.Sprintf("the request has %d bytes, but max_frame_bytes is %d; put large data in a file and pass its path", size, limit)
	return &Refusal{Request: r.Kind, Fault: Fault{Code: "frame_too_large", Message: text}, isLocal: true}
}
