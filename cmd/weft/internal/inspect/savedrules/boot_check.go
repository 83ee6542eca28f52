package savedrules

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/weftnet/weft/internal/lazyregexp"
)

// checkTimeout limits one run of nft.
const checkTimeout = 20 * time.Second

var (
	// hookDevice matches the link of a chain, in the forms that nft's versions print.
	hookDevice = lazyregexp.New(`device "([^"]+)"|devices = \{ "?([^\s",]+)"? \}`)
	// nftError matches an error of nft.
	nftError = lazyregexp.New(`Error: (.*)`)
)

// BootError returns why the host's nft would refuse weft's rules in the file at boot, or "" if it would not. cards
// lists the links that exist by then. nft checks the rules in an empty network namespace, where lo stands for those.
func (f File) BootError(ctx context.Context, cards []string) (string, error) {
	nft, err := exec.LookPath("nft")
	if err != nil {
		nft = "/usr/sbin/nft"
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	c := exec.CommandContext(ctx, nft, "-c", "-f", "-")
	c.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	c.Stdin = strings.NewReader(f.rulesAtBoot(cards))
	out, err := c.CombinedOutput()
	if err == nil {
		return "", nil
	}
	if c.ProcessState == nil || ctx.Err() != nil {
		return "", fmt.Errorf("check weft's rules in %s: %w", f.Path, err)
	}
	match := nftError().FindSubmatch(out)
	if match == nil {
		return c.ProcessState.String(), nil
	}
	return string(match[1]), nil
}

// rulesAtBoot returns weft's part of the file, with lo in place of the cards.
func (f File) rulesAtBoot(cards []string) string {
	lines := slices.Concat([]string{"table ip filter {", "chain FORWARD {"}, f.forward, []string{"}", "}"})
	for _, t := range f.tables {
		lines = append(lines, t.lines...)
	}
	return hookDevice().ReplaceAllStringFunc(strings.Join(lines, "\n")+"\n", func(device string) string {
		match := hookDevice().FindStringSubmatch(device)
		if slices.Contains(cards, match[1]+match[2]) {
			return `device "lo"`
		}
		return device
	})
}
