package reelhost

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
)

// maxSocketPath is what every supported system accepts, in bytes.
const maxSocketPath = 100

// errClosed is the end of a connection without a reason.
var errClosed = errors.New("the broker closed the connection")

// socketHost is what the place of the socket depends on.
type socketHost struct {
	uid         int
	home        string
	env         func(string) string
	isDirectory func(string) bool
	isUsable    func(string) bool
	// owner returns the owner of the entry at a path; links are not followed. False: there is none.
	owner func(string) (int, bool)
}

func thisHost() socketHost {
	host := socketHost{uid: os.Getuid(), home: os.Getenv("HOME"), env: os.Getenv}
	// HOME differs between a shell, cron and sudo. Many containers have no entry for their user.
	if entry, err := user.Current(); err == nil {
		host.home = entry.HomeDir
	}
	host.isDirectory = func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && info.IsDir()
	}
	host.isUsable = func(path string) bool {
		const writeAndEnter = 3
		return host.isDirectory(path) && syscall.Access(path, writeAndEnter) == nil
	}
	host.owner = func(path string) (int, bool) {
		info, err := os.Lstat(path)
		if err != nil {
			return 0, false
		}
		uid, _ := ownerOf(info)
		return uid, true
	}
	return host
}

// SocketPath returns the path of the broker's socket: the given one, TAY_SOCKET_PATH, or the place where the broker of
// this user listens by itself. It does not look whether a socket is there.
func SocketPath(given string) (string, error) { return socketPath(given, thisHost()) }

func socketPath(given string, host socketHost) (string, error) {
	if given != "" {
		return checkedPath(given, "the socket path")
	}
	if named := host.env("TAY_SOCKET_PATH"); named != "" {
		return checkedPath(named, "TAY_SOCKET_PATH")
	}
	if home := host.env("REELHOST_HOME"); home != "" {
		path, err := filepath.Abs(filepath.Join(home, "run", "tay.sock"))
		if err != nil {
			return "", err
		}
		return checkedPath(path, "the socket in REELHOST_HOME")
	}
	if host.isDirectory("/run/tay") {
		return "/run/tay/tay.sock", nil
	}
	// Another user can take the name of our folder first, in a shared one. Then the socket is in the home directory.
	isTaken := func(path string) bool {
		uid, exists := host.owner(path)
		return exists && uid != host.uid && uid != 0
	}
	inFolder := func(base, folder string) string {
		path := filepath.Join(base, folder, "tay.sock")
		if !filepath.IsAbs(base) || strings.Contains(path, "\x00") || len(path) > maxSocketPath || !host.isUsable(base) {
			return ""
		}
		return path
	}
	if base := host.env("XDG_RUNTIME_DIR"); !isTaken(base) {
		if path := inFolder(base, "tay"); path != "" && !isTaken(filepath.Dir(path)) {
			return path, nil
		}
	}
	refuge := inFolder(host.home, ".tay")
	if _, exists := host.owner(refuge); refuge != "" && exists {
		return refuge, nil
	}
	folder := fmt.Sprintf("tay-%d", host.uid)
	first, last := inFolder(host.env("TMPDIR"), folder), inFolder("/tmp", folder)
	if first == "" {
		first, last = last, ""
	}
	for _, path := range []string{first, refuge, last} {
		if path != "" && !isTaken(filepath.Dir(path)) {
			return path, nil
		}
	}
	return "", errors.New("there is no usable folder for the broker's socket: set TAY_SOCKET_PATH")
}

func checkedPath(path, source string) (string, error) {
	switch {
	case strings.Contains(path, "\x00"):
		return "", fmt.Errorf("%s has a NUL byte", source)
	case !filepath.IsAbs(path):
		return "", fmt.Errorf("%s must be an absolute path: %.200s", source, path)
	case len(path) > maxSocketPath:
		return "", fmt.Errorf("%s has %d bytes; the limit is %d: %.200s", source, len(path), maxSocketPath, path)
	}
	return filepath.Clean(path), nil
}

var executorSocket = regexp.MustCompile(`/tay/[0-9a-f]{8}$`)

// lastingPath replaces an executor's socket that a logout has removed. The broker also serves it under the same name in
// /tmp/tay-<uid>.
func lastingPath(path string, host socketHost) string {
	if _, exists := host.owner(path); exists || !executorSocket.MatchString(path) {
		return path
	}
	folder := fmt.Sprintf("/tmp/tay-%d", host.uid)
	lasting := filepath.Join(folder, filepath.Base(path))
	owner, _ := host.owner(folder)
	if _, exists := host.owner(lasting); exists && owner == host.uid {
		return lasting
	}
	return path
}

// dialBroker connects to the socket if it belongs to this user or to root. The process behind it gives orders and reads
// arguments. With /proc, the check and the connection use the same open file, so nobody can exchange the socket in between.
func dialBroker(given string) (net.Conn, error) {
	path, err := SocketPath(given)
	if err != nil {
		return nil, err
	}
	if path, err = ownersPath(lastingPath(path, thisHost())); err != nil {
		return nil, dialError(path, err)
	}
	address := path
	var info fs.FileInfo
	if _, missing := os.Stat("/proc/self/fd"); runtime.GOOS == "linux" && missing == nil {
		const openPath = 0x200000 // O_PATH: names a file without opening it for reading
		descriptor, err := syscall.Open(path, openPath|syscall.O_NOFOLLOW|syscall.O_CLOEXEC, 0)
		if err != nil {
			return nil, dialError(path, err)
		}
		file := os.NewFile(uintptr(descriptor), path)
		defer file.Close()
		address = fmt.Sprintf("/proc/self/fd/%d", descriptor)
		info, err = file.Stat()
		if err != nil {
			return nil, err
		}
	} else if info, err = os.Lstat(path); err != nil {
		return nil, dialError(path, err)
	}
	if err := socketFault(path, info, os.Getuid()); err != nil {
		return nil, &BrokerError{Code: "socket_forbidden", Message: err.Error()}
	}
	conn, err := net.Dial("unix", address)
	if err != nil {
		return nil, dialError(path, err)
	}
	return conn, nil
}

// ownersPath returns the private twin of a shared socket, if it is this user's. The broker knows its owner by it, and
// makes it first.
func ownersPath(path string) (string, error) {
	const suffix = ".me"
	shared, err := os.Lstat(path)
	if err != nil || shared.Mode().Perm()&0o022 == 0 {
		return path, err
	}
	if twin, err := os.Lstat(path + suffix); err == nil && twin.Mode().Type() == fs.ModeSocket {
		if uid, _ := ownerOf(twin); uid == os.Geteuid() {
			return path + suffix, nil
		}
	}
	return path, nil
}

func dialError(path string, err error) error {
	switch {
	case errors.Is(err, syscall.ENOENT), errors.Is(err, syscall.ENOTDIR), errors.Is(err, syscall.ECONNREFUSED):
		return &BrokerError{Code: "not_running", Message: "no broker listens at " + path}
	case errors.Is(err, syscall.EACCES):
		return &BrokerError{Code: "socket_forbidden", Message: "this user may not open " + path}
	}
	return fmt.Errorf("%s: %w", path, err)
}

// socketFault returns why this user must not trust a socket, or nil.
func socketFault(path string, socket fs.FileInfo, uid int) error {
	if socket.Mode().Type() != fs.ModeSocket {
		return fmt.Errorf("%s is not a socket", path)
	}
	folder := filepath.Dir(path)
	fault := folderFault(folder, uid)
	if owner, _ := ownerOf(socket); fault == nil && isForeign(owner, uid) {
		fault = ownershipFault(path, socket, uid)
	}
	if fault != nil && isShared(socket, folder) {
		return nil
	}
	return fault
}

func folderFault(folder string, uid int) error {
	info, err := os.Lstat(folder)
	if err != nil {
		return err
	}
	if owner, _ := ownerOf(info); info.Mode()&fs.ModeSymlink != 0 && !isForeign(owner, uid) {
		if info, err = os.Stat(folder); err != nil {
			return err
		}
	}
	return ownershipFault(folder, info, uid)
}

// isShared tells whether root gave the folder to the owner of the socket, and only root can write above it.
func isShared(socket fs.FileInfo, folder string) bool {
	owner, _ := ownerOf(socket)
	folder, err := filepath.EvalSymlinks(folder)
	if err != nil || socket.Mode().Perm()&0o002 != 0 {
		return false
	}
	for mayOwn := owner; ; mayOwn = 0 {
		info, err := os.Lstat(folder)
		if err != nil {
			return false
		}
		if uid, _ := ownerOf(info); (uid != 0 && uid != mayOwn) || info.Mode().Perm()&0o022 != 0 {
			return false
		}
		above := filepath.Dir(folder)
		if above == folder {
			return true
		}
		folder = above
	}
}

// ownershipFault returns who else could exchange an entry, or nil. In a sticky folder others cannot replace ours.
func ownershipFault(path string, info fs.FileInfo, uid int) error {
	owner, group := ownerOf(info)
	mode := info.Mode()
	if isForeign(owner, uid) {
		return fmt.Errorf("%s belongs to user %d (mode %04o), and this is user %d", path, owner, mode.Perm(), uid)
	}
	// A group with the owner's number is the owner's private group.
	isOpen := mode.Perm()&0o002 != 0 || (mode.Perm()&0o020 != 0 && group != owner)
	if isOpen && !(mode.IsDir() && mode&fs.ModeSticky != 0) {
		return fmt.Errorf("other users can write %s (mode %04o): chmod go-w %s", path, mode.Perm(), shellWord(path))
	}
	return nil
}

var plainWord = regexp.MustCompile(`^[\pL\pN_@%+=:,./-]+$`)

// shellWord quotes a word of a suggested command, unless it is plain.
func shellWord(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

func isForeign(owner, uid int) bool { return owner != uid && owner != 0 }

func ownerOf(info fs.FileInfo) (uid, gid int) {
	stat := info.Sys().(*syscall.Stat_t)
	return int(stat.Uid), int(stat.Gid)
}
