package reelhost

import "time"

// SetPatience shortens the time that a handler may take to end after its context.
func SetPatience(patience time.Duration) { giveUpAfter = patience }

// SetLeftoverGrace changes how long the processes that a program leaves behind may go on.
func SetLeftoverGrace(grace time.Duration) { leftoverGrace = grace }

// SetKillAfter changes how long a process may take to end after SIGTERM.
func SetKillAfter(wait time.Duration) { killAfter = wait }

// SetGuardShell changes the program that runs the guard's script.
func SetGuardShell(path string) { guardShell = path }
