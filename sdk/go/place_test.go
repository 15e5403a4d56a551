package reelhost

import (
	"encoding/json"
	"errors"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestTheSocketIsFoundAsEverywhereElse(t *testing.T) {
	long := "/" + strings.Repeat("x", 100)
	type (
		variables = map[string]string
		folders   = []string
		owners    = map[string]int
	)
	both := variables{"XDG_RUNTIME_DIR": "/x", "TMPDIR": "/y"}
	for name, test := range map[string]struct {
		given  string
		env    variables
		usable folders
		owners owners
		want   string // empty: an error
	}{
		"the given path first":     {"/a/./b/../t.sock", variables{"TAY_SOCKET_PATH": "/b"}, nil, nil, "/a/t.sock"},
		"the environment next":     {"", variables{"TAY_SOCKET_PATH": "/b/t"}, folders{"/tmp"}, nil, "/b/t"},
		"the folder of the system": {"", both, folders{"/x", "/run/tay"}, nil, "/run/tay/tay.sock"},
		"XDG before TMPDIR":        {"", both, folders{"/x", "/y"}, nil, "/x/tay/tay.sock"},
		"TMPDIR without XDG":       {"", both, folders{"/y"}, nil, "/y/tay-1000/tay.sock"},
		"no XDG that is too long": {
			"", variables{"XDG_RUNTIME_DIR": long}, folders{long, "/tmp"}, nil, "/tmp/tay-1000/tay.sock",
		},
		"/tmp at last": {"", nil, folders{"/tmp"}, nil, "/tmp/tay-1000/tay.sock"},
		"home if /tmp is held": {
			"", nil, folders{"/tmp", "/home/ana"}, owners{"/tmp/tay-1000": 7}, "/home/ana/.tay/tay.sock",
		},
		"home while a socket is there": {
			"", nil, folders{"/tmp", "/home/ana"}, owners{"/home/ana/.tay/tay.sock": 1000}, "/home/ana/.tay/tay.sock",
		},
		"the next place after su":        {"", both, folders{"/x", "/y"}, owners{"/x": 7}, "/y/tay-1000/tay.sock"},
		"no relative path":               {"run/t.sock", nil, folders{"/tmp"}, nil, ""},
		"no path that is too long":       {long, nil, folders{"/tmp"}, nil, ""},
		"no path with a NUL":             {"", variables{"TAY_SOCKET_PATH": "/a\x00b"}, folders{"/tmp"}, nil, ""},
		"nothing where no place is left": {"", nil, nil, nil, ""},
	} {
		host := socketHost{
			uid:         1000,
			home:        "/home/ana",
			env:         func(name string) string { return test.env[name] },
			isDirectory: func(path string) bool { return slices.Contains(test.usable, path) },
			isUsable:    func(path string) bool { return slices.Contains(test.usable, path) },
			owner: func(path string) (int, bool) {
				uid, exists := test.owners[path]
				return uid, exists
			},
		}
		if path, err := socketPath(test.given, host); path != test.want || (err == nil) != (test.want != "") {
			t.Errorf("%s: %q, %v", name, path, err)
		}
	}
}

func TestOnlyAnExecutorsRemovedSocketIsReplaced(t *testing.T) {
	const login, folder, lasting = "/run/user/7/tay/0123abcd", "/tmp/tay-7", "/tmp/tay-7/0123abcd"
	for name, test := range map[string]struct {
		path, want string
		owners     map[string]int
	}{
		"logged out":     {login, lasting, map[string]int{folder: 7, lasting: 7}},
		"logged in":      {login, login, map[string]int{login: 7, folder: 7, lasting: 7}},
		"no host":        {login, login, map[string]int{folder: 7}},
		"another user":   {login, login, map[string]int{folder: 8, lasting: 8}},
		"another broker": {"/x/tay/tay.sock", "/x/tay/tay.sock", map[string]int{folder: 7, folder + "/tay.sock": 7}},
	} {
		host := socketHost{uid: 7, owner: func(path string) (int, bool) {
			uid, exists := test.owners[path]
			return uid, exists
		}}
		if got := lastingPath(test.path, host); got != test.want {
			t.Errorf("%s: %s instead of %s", name, got, test.want)
		}
	}
}

func TestASecretDoesNotLeaveInAFailure(t *testing.T) {
	text, err := os.ReadFile("../conformance/redaction.json")
	if errors.Is(err, fs.ErrNotExist) {
		t.Skip("only a checkout has the examples")
	}
	var examples struct {
		Hidden []struct{ What, Text, Without string }
		Kept   []string
	}
	if err := errors.Join(err, json.Unmarshal(text, &examples)); err != nil {
		t.Fatal(err)
	}
	for _, each := range examples.Hidden {
		if got := redact(each.Text); got != each.Without {
			t.Errorf("%s: %q instead of %q", each.What, got, each.Without)
		}
	}
	for _, text := range examples.Kept {
		if got := redact(text); got != text {
			t.Errorf("%q instead of %q", got, text)
		}
	}
}

func TestTheOwnerDialsThePrivateTwinOfASharedSocket(t *testing.T) {
	folder, err := os.MkdirTemp("", "twin")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(folder)
	path := folder + "/tay.sock"
	for _, name := range []string{path, path + ".me"} {
		listener, err := net.Listen("unix", name)
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
	}
	for mode, want := range map[fs.FileMode]string{0o600: path, 0o660: path + ".me"} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		conn, err := dialBroker(path)
		if err != nil {
			t.Fatal(err)
		}
		if got := conn.RemoteAddr().String(); got != want {
			t.Errorf("mode %o: dialled %s, want %s", mode, got, want)
		}
		conn.Close()
	}
}
