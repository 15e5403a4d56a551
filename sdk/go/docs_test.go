package reelhost_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// codeBlock is a Go file in a page: its name stands after the language.
var codeBlock = regexp.MustCompile("(?s)```go (\\S+)\n(.*?)```")

func TestTheCodeInTheDocumentationRunsInAModuleOfItsOwn(t *testing.T) {
	t.Parallel()
	module, err := filepath.Abs(".")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	write := func(name, text string) {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	environment := append(os.Environ(), "GOPROXY=off", "GOTOOLCHAIN=local")
	run := func(name string, args ...string) string {
		t.Helper()
		command := exec.Command(name, args...)
		command.Dir = dir
		command.Env = environment
		output, err := command.CombinedOutput()
		if err != nil {
			t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, output)
		}
		return string(output)
	}
	pages, _ := filepath.Glob(filepath.Join(repository, "docs/guides/write-an-executor.md"))
	for _, page := range append(pages, "README.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, block := range codeBlock.FindAllStringSubmatch(string(text), -1) {
			write(block[1], block[2])
		}
	}
	run("go", "mod", "init", "checksum")
	run("go", "mod", "edit", "-require=reelhost@v0.0.0", "-replace=reelhost="+module)
	run("go", "build", "-o", "bin/", "./...")
	run("go", "test", "./executor")

	b := sharedBroker(t)
	environment = append(environment, "TAY_SOCKET_PATH="+b.socket)
	executor := exec.Command(filepath.Join(dir, "bin/executor"))
	executor.Env = environment
	if err := executor.Start(); err != nil {
		t.Fatal(err)
	}
	defer executor.Wait()
	defer executor.Process.Signal(os.Interrupt)
	outcome := regexp.MustCompile(`reading 100 %\n[0-9a-f]{64}\n$`)
	if said := run(filepath.Join(dir, "bin/client"), "go.mod"); !outcome.MatchString(said) {
		t.Error(said)
	}
}
