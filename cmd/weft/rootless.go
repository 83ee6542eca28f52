package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/internal/progress"
)

// enterRootlessDocker replaces this process with the same command in the namespaces of the user's rootless Docker, if
// that is the chosen engine. The links and the firewall of its containers are there, and the user is root. It takes
// nsenter, because a process with several threads cannot enter a user namespace.
func (p program) enterRootlessDocker(ctx context.Context, c *cobra.Command, args []string) error {
	if p.superuser || !inspectsOrManages(c) {
		return nil
	}
	client, _ := p.dockerClient() // A command that needs the engine reports the error.
	pid := client.RootlessProcess(ctx)
	if pid == 0 {
		return nil
	}
	if topCommand(c).Name() == "dns" {
		return errors.New("dns: the host cannot reach the addresses of rootless Docker's containers; use their published ports")
	}
	nsenter, err := exec.LookPath("nsenter")
	if err != nil {
		return errors.New("rootless Docker: weft needs nsenter to look into its namespaces; install util-linux")
	}
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("rootless Docker: %w", err)
	}
	enter := []string{nsenter, "--target", strconv.Itoa(pid), "--user", "--preserve-credentials", "--net", "--mount", "--wd=.", "--", self}
	progress.Stop(ctx)
	err = syscall.Exec(nsenter, slices.Concat(enter, args), os.Environ())
	return fmt.Errorf("rootless Docker: run %s: %w", nsenter, err)
}
