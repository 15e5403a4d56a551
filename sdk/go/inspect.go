package reelhost

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"reelhost/internal/core"
)

// Times in these types are UTC milliseconds; 0: none. Package time has UnixMilli for them.

// JobInfo is a job as it is now.
type JobInfo struct {
	ID          string `json:"id"`
	Task        string `json:"task"`
	State       string `json:"state"`
	Attempt     int    `json:"attempt"`
	MaxAttempts int    `json:"max_attempts"`
	Queue       string `json:"queue"`
	ScheduledAt int64  `json:"scheduled_at"`
	CompletedAt int64  `json:"completed_at"`
	SessionID   string `json:"session_id"`
}

// SessionInfo is a session. Its directory exists until the session is closed.
type SessionInfo struct {
	ID        string            `json:"session_id"`
	Task      string            `json:"task"`
	Dir       string            `json:"dir"`
	State     string            `json:"state"`
	Labels    map[string]string `json:"labels"`
	OpenedAt  int64             `json:"opened_at"`
	ClosedAt  int64             `json:"closed_at"`
	RuntimeID string            `json:"runtime_id"`
}

// ScheduleInfo is a schedule as it is now.
type ScheduleInfo struct {
	ID          string `json:"id"`
	Task        string `json:"task"`
	Kind        string `json:"kind"`
	NextAt      int64  `json:"next_at"`
	LastAt      int64  `json:"last_at"`
	CancelledAt int64  `json:"cancelled_at"`
}

// Schedule makes jobs again and again: either by Cron or with a pause of Every.
type Schedule struct {
	// ID names the schedule: another one with the same id replaces it.
	ID   string
	Task string
	Args any
	// Cron has five fields: minute, hour, day, month, weekday.
	Cron string
	// Timezone is an IANA name like `Europe/Berlin`, or an offset like `+02:00`; for Cron only.
	Timezone string
	Every    time.Duration
	// Overlap says what happens while the last job is unfinished: `skip` (default), `queue` or `allow`.
	Overlap string
	// CatchUp makes up for missed times: `latest` (default) or `all`.
	CatchUp string
	// Timeout is how long one run of a job may take.
	Timeout time.Duration
	Retries int
	Queue   string
	// These mean the same as in JobOptions.
	Priority  int
	Uses      map[string]int
	Exclusive bool
	Cwd       string
	Umask     *int
	Name      string
}

// Query says what Client.Inspect returns.
type Query struct {
	// What is `stats`, `jobs`, `job`, `steps`, `sessions`, `session`, `runtimes`, `resources` or `schedules`.
	What string
	// ID is that of one job or session, or of the job whose steps are listed.
	ID string
	// State selects jobs and sessions.
	State string
	// Limit is how many there are in a page; default 100.
	Limit int
	// Cursor continues a list where the page before ended.
	Cursor string
}

// Status returns a job as it is now.
func (c *Client) Status(ctx context.Context, jobID string) (info JobInfo, err error) {
	reply, err := c.request(ctx, &core.Request{Kind: "status", Fields: map[string]any{"job_id": jobID}}, 0)
	if err != nil {
		return info, err
	}
	return jobInfoOf(reply.Job)
}

// mostAttempts is what our broker names where Tay says "infinity".
const mostAttempts = 65_535

// jobInfoOf is not a method of JobInfo: a struct that embeds JobInfo would inherit UnmarshalJSON.
func jobInfoOf(text json.RawMessage) (JobInfo, error) {
	var job struct {
		JobInfo
		MaxAttempts json.RawMessage `json:"max_attempts"`
	}
	err := json.Unmarshal(text, &job)
	if string(job.MaxAttempts) == `"infinity"` {
		job.JobInfo.MaxAttempts = mostAttempts
	} else if err == nil && job.MaxAttempts != nil {
		err = json.Unmarshal(job.MaxAttempts, &job.JobInfo.MaxAttempts)
	}
	return job.JobInfo, err
}

// Retry queues a failed or cancelled job again under its id. Client.Job follows the new run. It returns the ids of the
// jobs that had failed because of it, and wait for it again.
func (c *Client) Retry(ctx context.Context, jobID string) (revived []string, err error) {
	request := &core.Request{Kind: "retry", Fields: map[string]any{"job_id": jobID}, IsExtended: true, IsOnce: true}
	reply, err := c.request(ctx, request, 0)
	if err != nil {
		return nil, err
	}
	return reply.Revived, nil
}

// SetPriority changes the priority of a job that waits or has steps. For any other the broker says `priority_rejected`.
func (c *Client) SetPriority(ctx context.Context, jobID string, priority int) error {
	fields := map[string]any{"job_id": jobID, "priority": priority}
	_, err := c.request(ctx, &core.Request{Kind: "set_priority", Fields: fields, IsExtended: true}, 0)
	return err
}

// OpenSession opens a session for the jobs of a task, or returns the open one with this id.
func (c *Client) OpenSession(ctx context.Context, id, task string, labels map[string]string) (SessionInfo, error) {
	fields := map[string]any{"session_id": id, "task": task}
	if labels != nil {
		fields["labels"] = labels
	}
	reply, err := c.request(ctx, &core.Request{Kind: "open_session", Fields: fields, IsExtended: true}, 0)
	return sessionOf(reply, err)
}

// CloseSession ends a session and removes its directory. A running job is cancelled and gets `grace` to end.
func (c *Client) CloseSession(ctx context.Context, id string, grace time.Duration) (SessionInfo, error) {
	fields := map[string]any{"session_id": id, "grace_ms": grace.Milliseconds()}
	request := &core.Request{Kind: "close_session", Fields: fields, IsPatient: true, IsExtended: true}
	return sessionOf(c.request(ctx, request, grace))
}

func sessionOf(reply *core.Message, err error) (info SessionInfo, _ error) {
	if err != nil {
		return info, err
	}
	return info, json.Unmarshal(reply.Session, &info)
}

// Schedule declares a schedule.
func (c *Client) Schedule(ctx context.Context, schedule Schedule) (ScheduleInfo, error) {
	var info ScheduleInfo
	if schedule.ID == "" || schedule.Timeout <= 0 {
		return info, &BrokerError{Code: "invalid_schedule", Message: "a schedule has an id and a timeout"}
	}
	if schedule.Args == nil {
		schedule.Args = struct{}{}
	}
	args, err := core.EncodeChecked(schedule.Args)
	if err != nil {
		return info, &BrokerError{Code: "invalid_schedule", Message: "the arguments cannot be sent: " + err.Error()}
	}
	options := jobOptions(schedule.Timeout, schedule.Retries, schedule.Queue)
	terms := JobOptions{Priority: schedule.Priority, Uses: schedule.Uses, Exclusive: schedule.Exclusive, Cwd: schedule.Cwd}
	terms.Umask, terms.Name = schedule.Umask, schedule.Name
	hasTerms := terms.addTerms(options)
	fields := map[string]any{
		"declaration_id": schedule.ID,
		"task":           schedule.Task,
		"args":           args,
		"cron":           schedule.Cron,
		"timezone":       schedule.Timezone,
		"overlap":        schedule.Overlap,
		"catch_up":       schedule.CatchUp,
		"options":        options,
	}
	if schedule.Every > 0 {
		fields["every"] = map[string]float64{"seconds": schedule.Every.Seconds()}
	}
	return scheduleOf(c.request(ctx, &core.Request{Kind: "schedule", Fields: fields, IsExtended: hasTerms}, 0))
}

// CancelSchedule ends a schedule. Jobs that it made go on.
func (c *Client) CancelSchedule(ctx context.Context, id string) (ScheduleInfo, error) {
	fields := map[string]any{"schedule_id": id}
	return scheduleOf(c.request(ctx, &core.Request{Kind: "cancel_schedule", Fields: fields}, 0))
}

func scheduleOf(reply *core.Message, err error) (info ScheduleInfo, _ error) {
	if err != nil {
		return info, err
	}
	return info, json.Unmarshal(reply.Schedule, &info)
}

// Inspect reads the state of the broker into `data`, and returns the cursor of the next page; empty at the end.
func (c *Client) Inspect(ctx context.Context, query Query, data any) (next string, err error) {
	if data == nil {
		return "", errors.New("inspect needs a place for its data")
	}
	fields := map[string]any{"what": query.What, "id": query.ID, "state": query.State, "cursor": query.Cursor}
	if query.Limit > 0 {
		fields["limit"] = query.Limit
	}
	reply, err := c.request(ctx, &core.Request{Kind: "inspect", Fields: fields, IsExtended: true}, 0)
	if err != nil {
		return "", err
	}
	return reply.NextCursor, json.Unmarshal(reply.Data, data)
}
