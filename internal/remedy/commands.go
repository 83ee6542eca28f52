package remedy

import (
	"strings"

	"github.com/weftnet/weft/internal/lazyregexp"
)

// WeftCommands lists the commands of weft. A test compares it with the command line.
var WeftCommands = []string{
	"address forget", "address history", "address pin", "address release", "address rename", "address reserve",
	"address static", "address takeover",
	"cluster forget", "cluster join", "cluster leave", "cluster new-id", "cluster ps", "cluster token",
	"network antispoof", "network create", "network follow-router", "network forget", "network restore", "network update",
	"policy forget", "policy groups", "policy init", "policy set", "policy show", "policy suggest", "policy test", "policy try",
	"secret add", "secret prune", "secret remove", "secret use",
	"completion", "connections", "dns", "doctor", "drain", "explain", "expose", "help", "identity", "install", "logs", "migrate", "ping",
	"ps", "publish", "serve", "set", "status", "support", "test", "uninstall", "unpublish", "upgrade", "version",
}

// commandStarts has a pattern for the first words of each command that advice may have. Programs whose names are also
// words of a sentence, such as weft and ufw, are followed by their subcommands.
var commandStarts = []string{
	`(?:weft-plugin/)?weft (?:` + strings.Join(WeftCommands, "|") + `)\b`,
	`(?:sudo|docker|docker-compose|systemctl|timedatectl|modprobe|ethtool|tailscale|etcdctl) [a-z-]`,
	`(?:cd|cp|mv|rm|mkdir|printf|sed|nsenter) ['/-]`,
	`ssh \S+@`,
	`(?:networkctl reload|ovs-vsctl (?:show|-)|bridge fdb show)`,
	`ip (?:-\w+ )*(?:address|addr|link|route|rule|neigh|monitor)\b`,
	`(?:sysctl|ip6?tables(?:-legacy|-nft)?|firewall-cmd|ss) -`,
	`nft (?:add|insert|delete|flush|list|monitor|'|-)`,
	`ufw (?:allow|deny|default|route|reload|status)\b`,
}

var commandStart = lazyregexp.New("(?:^|[\\s(`])(" + strings.Join(commandStarts, "|") + ")")

// Span is the place of a command in a text.
type Span struct{ Start, End int }

// Commands returns the commands that a text has for pasting.
func Commands(text string) (commands []string) {
	for _, s := range CommandSpans(text) {
		commands = append(commands, text[s.Start:s.End])
	}
	return commands
}

// CommandSpans finds the commands in a text. A command either stands in backquotes, or extends to the end of its
// clause or line. So advice must not continue a command with other words.
func CommandSpans(text string) (spans []Span) {
	for offset := 0; ; {
		match := commandStart().FindStringSubmatchIndex(text[offset:])
		if match == nil {
			return spans
		}
		start := offset + match[2]
		offset = start + commandLength(text[start:], strings.HasSuffix(text[:start], "`"))
		spans = append(spans, Span{start, offset})
	}
}

// clauseEnd matches the punctuation that ends a command which is not in backquotes.
var clauseEnd = lazyregexp.New(`^(?:[,;:.)]+(?:\s|$)| \()`)

// commandLength returns the length of the command at the start of a text. Punctuation in the shell's quotes or in $(…)
// belongs to the command, and so does a line that follows a backslash.
func commandLength(text string, backquoted bool) int {
	var quote byte
	substitutions := 0
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\' && quote != '\'':
			i++
		case c == '\n':
			return i
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case c == '\'' || c == '"':
			quote = c
		case strings.HasPrefix(text[i:], "$("):
			substitutions++
		case substitutions > 0:
			if c == ')' {
				substitutions--
			}
		case c == '`', !backquoted && clauseEnd().MatchString(text[i:]):
			return i
		}
	}
	return len(text)
}
