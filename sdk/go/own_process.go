package reelhost

import (
	"crypto/rand"
	"os"
	"strings"
)

// instanceID tells this process from all others. A name and a pid do not: every container may have a worker-1 with pid 1.
var instanceID = rand.Text()

// pidNamespace says where the pid of this process is valid. It is empty without /proc.
func pidNamespace() string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	namespace, err := os.Readlink("/proc/self/ns/pid")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(boot)) + "/" + namespace
}
