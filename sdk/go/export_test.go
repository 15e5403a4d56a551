package reelhost

import "time"

// SetPatience shortens the time that a handler may take to end after its context.
func SetPatience(patience time.Duration) { giveUpAfter = patience }

// SetLeftoverGrace changes how long the processes that a program leaves behind may go on.
func SetLeftoverGrace(grace time.Duration) { leftoverGrace = grace }
