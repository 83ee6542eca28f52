package steps

import (
	"fmt"
	"os/exec"
	"syscall"
)

// startProcessGroup creates a process group that is killed when this process ends, even by SIGKILL, or when kill is
// called. Its leader waits for the end of a pipe. Pdeathsig would not reach grandchildren, such as Docker's CLI plugins.
func startProcessGroup() (id int, kill func(), err error) {
	leader := exec.Command("/bin/sh", "-c", "read -r line; kill -KILL 0")
	leader.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if _, err := leader.StdinPipe(); err != nil { // Wait closes it.
		return 0, nil, err
	}
	if err := leader.Start(); err != nil {
		return 0, nil, fmt.Errorf("start a process group: %w", err)
	}
	id = leader.Process.Pid
	kill = func() {
		_ = syscall.Kill(-id, syscall.SIGKILL)
		_ = leader.Wait() // It reports the signal.
	}
	return id, kill, nil
}
