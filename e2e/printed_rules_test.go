//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

var (
	// addsRule matches a command that adds a rule to the host's firewall. The rules that the manual has for a VPN
	// container are indented, or follow PostUp.
	addsRule = regexp.MustCompile(`^(sudo )?(ip6?tables (-t \w+ )?-[AIP]|nft (add|insert) rule|ufw (route )?(allow|deny|reject|limit)) \S`)
	codeSpan = regexp.MustCompile("`([^`]+)`")
)

// printedRules returns the commands with which the manual and the changelog add rules to the host's firewall, from
// blocks and from prose. A block for firewalld counts as one command.
func printedRules(t *testing.T) (rules []string) {
	t.Helper()
	pages := []string{"../README.md", "../CHANGELOG.md"}
	for _, pattern := range []string{"../docs/*.md", "../docs/guides/*.md", "../docs/reference/*.md"} {
		found, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, found...)
	}
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for i, part := range strings.Split(string(text), "```") {
			if i%2 == 0 {
				rules = append(rules, rulesInProse(part)...)
			} else {
				rules = append(rules, rulesInBlock(part)...)
			}
		}
	}
	return rules
}

func rulesInProse(prose string) (rules []string) {
	for _, span := range codeSpan.FindAllStringSubmatch(prose, -1) {
		command := strings.Join(strings.Fields(span[1]), " ")
		if addsRule.MatchString(command) {
			rules = append(rules, strings.TrimPrefix(command, "sudo "))
		}
	}
	return rules
}

func rulesInBlock(block string) (rules []string) {
	_, commands, _ := strings.Cut(block, "\n")
	if strings.Contains(commands, "firewall-cmd") {
		return []string{commands}
	}
	for line := range strings.SplitSeq(strings.ReplaceAll(commands, "\\\n", ""), "\n") {
		if addsRule.MatchString(line) {
			rules = append(rules, strings.TrimPrefix(line, "sudo "))
		}
	}
	return rules
}

// printedRulesWith returns the printed rules that contain a text. There must be one.
func printedRulesWith(t *testing.T, text string) (rules []string) {
	t.Helper()
	for _, rule := range printedRules(t) {
		if strings.Contains(rule, text) {
			rules = append(rules, rule)
		}
	}
	if len(rules) == 0 {
		t.Fatalf("the manual has no rule with %q", text)
	}
	return rules
}

// placeholders adapts a printed rule to a test's host.
var placeholders = strings.NewReplacer("wg0", "tailscale0", "SUBNET", lan4, "192.168.1.0/24", lan4)

// typeRule runs a command of iptables, nft, ufw or firewalld in a shell. ufw and firewalld must be set up on the host.
func typeRule(t *testing.T, e *harness.Engine, rule string) {
	t.Helper()
	rule = placeholders.Replace(rule)
	switch {
	case strings.HasPrefix(rule, "ufw "):
		ufwHost{Engine: e}.ufw(t, rule)
	case strings.Contains(rule, "firewall-cmd"):
		e.Net(t, "env", installHost{e}.busEnv(), "sh", "-ec", rule)
		// A reload of firewalld flushes iptables, and Docker then adds its rules again.
		await(t, func() string { return e.Net(t, "iptables", "-S", "FORWARD") }, "-j DOCKER-USER")
	case strings.HasPrefix(rule, "nft "):
		hostShell(t, e, rule) // An older nft crashes on sets that the host's own has created.
	default:
		e.Net(t, "sh", "-ec", rule)
	}
}
