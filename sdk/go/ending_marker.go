package reelhost

import (
	"os"
	"path/filepath"
	"syscall"
)

// markEnding sets the job's marker, or removes that of an earlier program. The marker tells the steps of a script, also
// while the broker is down, that the script is being ended, so that they keep their time to save. See Steps in
// docs/reference/local-protocol.md. Errors are ignored, because a broker that is up still gets `progress.ending`.
func (j *Job) markEnding(isSet bool) {
	if j.outputDir == "" {
		return
	}
	// The broker could not use a folder that root has made.
	var output syscall.Stat_t
	if syscall.Stat(j.outputDir, &output) != nil || int(output.Uid) != os.Geteuid() {
		return
	}
	marker := filepath.Join(j.outputDir, j.ID, "ending")
	if !isSet {
		os.Remove(marker)
		return
	}
	os.Mkdir(filepath.Dir(marker), 0o700)
	if file, err := os.OpenFile(marker, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); err == nil {
		file.Close()
	}
}

// isStopped reports whether the job's context has ended.
func (j *Job) isStopped() bool {
	select {
	case <-j.stopped:
		return true
	default:
		return false
	}
}
