package core

import "slices"

// Extension is the name of the extension that this SDK asks for.
const Extension = "reelhost.1"

const (
	maxResumeEntries = 1_024
	maxWatchedJobs   = 1_024
)

// Limits are those that a broker names in `hello_ok`.
type Limits struct {
	MaxFrameBytes          int `json:"max_frame_bytes"`
	MaxResultBytes         int `json:"max_result_bytes"`
	MaxErrorBytes          int `json:"max_error_bytes"`
	MaxOutstandingRequests int `json:"max_outstanding_requests"`
	MaxTasksPerMessage     int `json:"max_tasks_per_message"`
	// MaxOutputBytes is 0 if the broker keeps no output.
	MaxOutputBytes int64 `json:"max_output_bytes"`
}

// tayLimits hold on a connection without the extension, and before `hello_ok`.
var tayLimits = Limits{
	MaxFrameBytes:          1_048_576,
	MaxResultBytes:         65_536,
	MaxErrorBytes:          8_192,
	MaxOutstandingRequests: 64,
	MaxTasksPerMessage:     256,
}

// Terms are what a connection learned from `hello_ok`.
type Terms struct {
	Limits
	// Extension tells whether the broker speaks `reelhost.1`.
	Extension bool
	// SessionsDir is the folder of all session directories.
	SessionsDir string
}

func readTerms(reply *Message) Terms {
	terms := Terms{Limits: tayLimits, Extension: slices.Contains(reply.Extensions, Extension)}
	if !terms.Extension {
		return terms
	}
	terms.SessionsDir = reply.SessionsDir
	terms.MaxOutputBytes = reply.Limits.MaxOutputBytes
	for _, limit := range []struct{ ours, theirs *int }{
		{&terms.MaxFrameBytes, &reply.Limits.MaxFrameBytes},
		{&terms.MaxResultBytes, &reply.Limits.MaxResultBytes},
		{&terms.MaxErrorBytes, &reply.Limits.MaxErrorBytes},
		{&terms.MaxOutstandingRequests, &reply.Limits.MaxOutstandingRequests},
		{&terms.MaxTasksPerMessage, &reply.Limits.MaxTasksPerMessage},
	} {
		if *limit.theirs > 0 {
			*limit.ours = *limit.theirs
		}
	}
	return terms
}

// fault says what the sender of a refused message may do.
type fault int

const (
	// laterFine: the same message may succeed later.
	laterFine fault = iota + 1
	// unreadable: the broker ended the connection, because it could not read our bytes.
	unreadable
)

// faults has the codes after which this SDK does not give up at once. All others are final.
var faults = map[string]fault{
	"capacity":             laterFine,
	"connection_closed":    laterFine,
	"disk_full":            laterFine,
	"frame_timeout":        laterFine,
	"hello_timeout":        laterFine,
	"request_timeout":      laterFine,
	"result_not_ready":     laterFine,
	"session_busy":         laterFine,
	"too_many_connections": laterFine,
	"too_many_requests":    laterFine,
	"unavailable":          laterFine,
	"unknown_outcome":      laterFine,
	"buffer_limit":         unreadable,
	"frame_too_large":      unreadable,
	"invalid_frame":        unreadable,
	"malformed_json":       unreadable,
	"unknown_message":      unreadable,
	"unsupported_version":  unreadable,
}
