package remedy

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/lazyregexp"
)

// Installation is how a weft is installed on its host. Messages are written for the zero value, the host's only
// managed plugin with the name weft, and [Installation.Adapt] makes them suit any other.
type Installation struct {
	Service  bool   // weft runs as a process of the host, usually as the package's service
	Plugin   string // the managed plugin's name in docker plugin ls
	Instance string // the argument of --instance, if the host has several plugins
}

// SwarmPlugin is the name of the plugin of `weft install --swarm`.
const SwarmPlugin = "weft-swarm"

// SocketRisk follows the advice to give a plugin Docker's socket.
const SocketRisk = "but whoever controls the plugin then controls the host"

// Adapt rewrites the commands in a text for the installation. Those that already name a plugin stay as they are.
func (in Installation) Adapt(text string) string {
	for _, match := range slices.Backward(managingCommand().FindAllStringIndex(text, -1)) {
		if start, end := match[0], match[1]; !isQuotedArgument(text, start) {
			text = text[:start] + in.adaptMention(text[start:end]) + text[end:]
		}
	}
	return in.withInstance(text)
}

func (in Installation) adaptMention(text string) string {
	m := parseMention(text)
	switch {
	case strings.Contains(m.args, " --plugin "):
		return text
	case in.Service:
		return m.forService()
	}
	m.args = m.argsFor(strings.TrimSuffix(in.Plugin, ":latest"))
	return m.String()
}

// isQuotedArgument reports whether a place in a text is within the shell's quotes in a command, as in a user's path.
func isQuotedArgument(text string, offset int) bool {
	for _, span := range CommandSpans(text) {
		if span.Start <= offset && offset < span.End {
			before := strings.ReplaceAll(text[span.Start:offset], `'\''`, "")
			return strings.Count(before, "'")%2 == 1
		}
	}
	return false
}

// argument matches a flag or a setting of weft set and weft install, without the punctuation that may follow it.
const argument = `'[^']*'|--plugin \S*\w|--[a-z-]+|[\w.]+=(?:'[^']*'|[^\s,;:.)` + "`" + `]|[,:.]+[^\s` + "`" + `])*`

// managingCommand matches a command that works only for a managed plugin. Its groups are the fields of a mention.
var managingCommand = lazyregexp.New(`(\b(?:run|type):? )?(` + "`" + `?(?:sudo )?)` +
	`(weft set\b|weft cluster join TOKEN|(?:weft-plugin/)?weft install\b|docker plugin enable [\w./:-]*\w)((?: (?:` + argument + `))*)(` + "`" + `?)( from the \w+ bundle)?`)

// mention is a command in a sentence.
type mention struct {
	verb    string // the word that asks to type the command, if any
	before  string // a backquote and sudo, if any
	command string
	args    string // each argument follows a space
	after   string // a backquote, if any
	source  string // the words that say from which bundle the command is
}

func parseMention(text string) mention {
	groups := managingCommand().FindStringSubmatch(text)
	return mention{verb: groups[1], before: groups[2], command: groups[3], args: groups[4], after: groups[5], source: groups[6]}
}

func (m mention) String() string { return m.verb + m.before + m.command + m.args + m.after + m.source }

// argsFor returns the arguments with which the command addresses a managed plugin.
func (m mention) argsFor(plugin string) string {
	grantsSocket := strings.Contains(m.args, " --docker-socket")
	if plugin == "" || m.enables() || strings.Contains(m.args, " --swarm") && !grantsSocket {
		return m.args
	}
	args := strings.Replace(m.args, " --swarm", "", 1)
	switch {
	case plugin == "weft":
		return args
	case plugin == SwarmPlugin && grantsSocket:
		return args + " --swarm"
	}
	return args + " --plugin " + plugin
}

func (m mention) enables() bool { return strings.HasPrefix(m.command, "docker plugin enable ") }

const restartService = "systemctl restart weft"

// forService returns what the user of the service does in place of the command.
func (m mention) forService() string {
	switch {
	case m.enables():
		m.command = "systemctl start weft"
	case m.command == "weft set" && m.args == " --restart":
		m.command, m.args = restartService, ""
	case strings.Contains(m.args, " --docker-socket") || strings.Contains(m.args, " engine.source="):
		return m.saying("use ", "the managed plugin (the service cannot get Docker's socket)")
	case m.command == "weft cluster join TOKEN":
		return "add the token's line to /etc/default/weft (then " + restartService + ")"
	case m.command == "weft set":
		return m.saying("set ", strings.TrimSpace(m.args+" in /etc/default/weft (then "+restartService+")"))
	case m.source != "":
		return m.saying("install ", "the newer package (then "+restartService+")")
	case m.command == "weft install" && m.args == "":
		return m.saying("follow ", "the steps for the service (docs/install.md, As a systemd service)")
	}
	return m.String()
}

// saying returns words that take the command's place in its sentence. verb replaces "run" or "type".
func (m mention) saying(verb, words string) string {
	if m.verb == "" {
		return words
	}
	return verb + words
}

// needsInstance matches the commands that refuse to choose between several plugins.
var needsInstance = lazyregexp.New(`^(?:sudo )?weft (?:address|drain|expose|identity|logs|policy|publish|secret|test|unpublish|` +
	`cluster (?:forget|join --again|leave|new-id|ps|token)|network (?:antispoof|follow-router|forget|restore))\b`)

// simpleCommand matches each of the commands that && or a pipe joins.
var simpleCommand = lazyregexp.New(`(?:'[^']*'|[^ &|'])(?:'[^']*'|[^ &|']| +[^ &|']| +'[^']*')*`)

// withInstance adds --instance to the commands that need it.
func (in Installation) withInstance(text string) string {
	if in.Instance == "" {
		return text
	}
	for _, span := range slices.Backward(CommandSpans(text)) {
		commands := simpleCommand().ReplaceAllStringFunc(text[span.Start:span.End], func(command string) string {
			if !needsInstance().MatchString(command) || strings.Contains(command, " --instance ") {
				return command
			}
			return command + " --instance " + in.Instance
		})
		text = text[:span.Start] + commands + text[span.End:]
	}
	return text
}
