package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/optionspec"
	"github.com/weftnet/weft/internal/remedy"
)

// TestEveryPrintedCommandParses has the command line parse each `weft …` in the program's strings, the help, the manual
// and the examples. It runs none of them.
func TestEveryPrintedCommandParses(t *testing.T) {
	line := newCommandLine(t)
	count := map[bool]int{}
	for _, p := range productPassages(t) {
		for _, c := range line.commandsIn(p) {
			count[strings.HasSuffix(p.file, ".go")]++
			if err := line.check(c); err != nil {
				t.Errorf("%s:%d: `%s`: %v\n%s", p.file, c.line, c.text, err, howToMend)
			}
		}
	}
	t.Logf("%d commands in the program, and %d in other files", count[true], count[false])
	if count[true] < 200 || count[false] < 200 {
		t.Error("too few commands were found")
	}
}

const howToMend = "Correct the command. If a sentence goes on after it, end it with a comma, or put it in backquotes. " +
	"If it is no command, reword the sentence."

func TestWrongCommandsAreNoticed(t *testing.T) {
	line := newCommandLine(t)
	for source, want := range map[string]string{
		`"type weft network update " + name + " --option dns=true"`: "unknown flag: --option",
		`Sprintf("weft network update %s -o dsn=true", name)`:       "-o dsn",
		`"weft network update lan --subnet 10.0.0.0/24"`:            "--subnet",
		`"weft network create lan --ipam-opt parent=eth0"`:          "--ipam-opt parent",
		`"weft set METRIC=:9793"`:                                   "METRIC",
		`"weft status neighbors"`:                                   "choose from",
		`"weft test blue --wait 20"`:                                "has no unit",
		`"then type: weft cluster forget"`:                          "arguments are missing",
		`"run weft doctor again"`:                                   "wrong number of arguments",
		`"see weft docter for the cause"`:                           "no subcommand docter",
		`"first weft network delete " + name`:                       "no subcommand delete",
		`"type weft repair"`:                                        "no subcommand repair",
		`"weft repair"`:                                             "no subcommand repair",
		`"or weft repair --all"`:                                    "no subcommand repair",
		`steps.Line("weft", "upgrade", "--name", name, bundle)`:     "unknown flag: --name",
		`Command{Example: "  ssh host1 weft cluster tokens | cat"}`: "no subcommand tokens",
	} {
		var errs []error
		for _, p := range goPassages(t, "advice.go", "package p; var _ = "+source) {
			for _, c := range line.commandsIn(p) {
				errs = append(errs, line.check(c))
			}
		}
		if err := errors.Join(errs...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want %q", source, err, want)
		}
	}
}

func TestAdviceKnowsEveryCommand(t *testing.T) {
	var want []string
	for _, c := range newCommandLine(t).root.Commands() {
		if isGroup(c) {
			for _, child := range c.Commands() {
				want = append(want, c.Name()+" "+child.Name())
			}
		} else if !c.Hidden {
			want = append(want, c.Name())
		}
	}
	slices.Sort(want)
	if diff := cmp.Diff(slices.Sorted(slices.Values(remedy.WeftCommands)), want); diff != "" {
		t.Errorf("change WeftCommands in internal/remedy/commands.go (-remove +add):\n%s", diff)
	}
}

func isGroup(c *cobra.Command) bool { return strings.HasSuffix(c.Use, " COMMAND") }

// commandLine is weft's tree of commands, with those that cobra adds.
type commandLine struct {
	root  *cobra.Command
	names []string // the subcommands of root
}

func newCommandLine(t *testing.T) commandLine {
	t.Helper()
	l := commandLine{root: testProgram(t, nil).commands()}
	l.root.InitDefaultHelpCmd()
	l.root.InitDefaultCompletionCmd()
	for _, c := range l.root.Commands() {
		l.names = append(l.names, c.Name())
	}
	return l
}

// printedCommand is a command in a passage.
type printedCommand struct {
	line    int
	text    string
	forUser bool // forUser is set if the user is to type it. Otherwise it may only name a command, without its arguments.
}

var (
	programName  = regexp.MustCompile("(?m)(?:^|[\\s(`'\"" + filledIn + "]|(?:build|bin|weft-plugin|\\.)/)(weft) [a-z-]")
	continuation = regexp.MustCompile(`\\\n(?: *#)?`)
	// clauseStart, toldToType and notProgram match the text before the program's name.
	clauseStart = regexp.MustCompile(`(?:^|[,;:] |\b(?:or|then|see|first) )$`)
	toldToType  = regexp.MustCompile(`(?i)(?:\b(?:type:?|run:?|repeat)|sudo|&&|\||\$) $`)
	notProgram  = regexp.MustCompile(`(?i)(?:\b(?:a|an|no|the|each|every|one|other|another|two|of several|inet|netdev|bridge|` +
		`plugin \w+|systemctl \w+)| -[\w-]+) $`)
	// looksLikeCommand matches a verb that is not inflected, with a flag, a placeholder or nothing after it.
	looksLikeCommand = regexp.MustCompile(`^weft [a-z-]*[a-ce-rt-z](?:$|(?: [a-z-]+)? (?:--?[a-z]|[A-Z]{4,}$))`)
)

// commandsIn finds the commands of a passage, also those whose subcommand does not exist.
func (l commandLine) commandsIn(p passage) (list []printedCommand) {
	for _, match := range programName.FindAllStringSubmatchIndex(p.text, -1) {
		before, rest := p.text[:match[2]], p.text[match[2]:]
		c := printedCommand{line: p.line + strings.Count(before, "\n")}
		before = before[strings.LastIndex(before, "\n")+1:]
		if notProgram.MatchString(before) || isMark(p, before) {
			continue
		}
		backquoted := strings.HasSuffix(before, "`")
		isCode := p.kind != sentences && !strings.Contains(before, "# ")
		c.forUser = isCode && p.kind == shellCode || toldToType.MatchString(before)
		rest = continuation.ReplaceAllString(rest, "")
		switch {
		case strings.HasSuffix(before, "'"), strings.HasSuffix(before, `"`):
			rest, _, _ = strings.Cut(rest, before[len(before)-1:])
			c.text = clauseOf(rest)
		case backquoted:
			rest, _, _ = strings.Cut(rest, "`")
			c.text = strings.NewReplacer("\n#", "", "\n", " ").Replace(rest)
		case isCode:
			c.text, _, _ = strings.Cut(rest, "\n")
		default:
			c.text = clauseOf(rest)
		}
		if c.forUser || backquoted || isCode && before == "" || l.isCommand(before, c.text) {
			list = append(list, c)
		}
	}
	return list
}

// isMark reports whether the text before a command begins a comment that weft writes into a user's file. weft finds its
// lines by those comments, so their words cannot change.
func isMark(p passage, before string) bool {
	isOwnText := p.kind == codeSpan || strings.HasSuffix(p.file, ".go")
	return isOwnText && strings.HasPrefix(before, "# ") && !strings.HasSuffix(before, "`") && !toldToType.MatchString(before)
}

// clauseOf returns the command at the start of a text. The word sudo makes package remedy take any subcommand for one.
func clauseOf(text string) string {
	return strings.TrimPrefix(remedy.Commands("sudo " + text)[0], "sudo ")
}

// isCommand tells a command from a sentence such as "weft publishes the port".
func (l commandLine) isCommand(before, clause string) bool {
	verb := strings.TrimSuffix(strings.Fields(clause)[1], filledIn)
	near := input.Within(1, verb, l.names)
	misspelled := len(near) > 4 && verb != near+"s" && verb != near+"d"
	return slices.Contains(l.names, verb) || misspelled || clauseStart.MatchString(before) && looksLikeCommand.MatchString(clause)
}

var (
	shellWord     = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\$\([^)]*\)|[^\s'"])+`)
	shellOperator = regexp.MustCompile(`^(?:[|&;#<]|\d?>)`)
)

// arguments splits a command as a shell does, up to the first operator.
func arguments(command string) (args []string) {
	for _, word := range shellWord.FindAllString(command, -1)[1:] {
		if shellOperator.MatchString(word) {
			break
		}
		word, isLast := strings.CutSuffix(word, ";")
		args = append(args, strings.Trim(word, `'"[]`))
		if isLast {
			break
		}
	}
	return args
}

// check returns nil if the command parses with some choice of what the program fills in.
func (l commandLine) check(c printedCommand) error {
	var first error
	for _, args := range fillings(arguments(c.text)) {
		err := l.parse(args, c.forUser)
		if err == nil {
			return nil
		}
		if first == nil {
			first = err
		}
	}
	return first
}

// fillings returns the ways to read filledIn: as a word, as two, or as optional flags, which may be left out.
func fillings(args []string) [][]string {
	if len(args) == 0 {
		return [][]string{nil}
	}
	choices := [][]string{{args[0]}}
	if word := strings.Trim(args[0], filledIn); word == "" {
		choices = append(choices, nil, []string{filledIn, filledIn})
	} else if word != args[0] {
		choices = [][]string{{word}, {args[0]}, {word, filledIn}}
	}
	var all [][]string
	for _, choice := range choices {
		for _, rest := range fillings(args[1:]) {
			all = append(all, slices.Concat(choice, rest))
		}
	}
	return all
}

var placeholder = regexp.MustCompile(`^[A-Z]+$|[$` + filledIn + `]`)

// parse does what cobra does before it runs a command.
func (l commandLine) parse(args []string, forUser bool) error {
	c, rest, _ := l.root.Find(args) // An unknown subcommand stays in rest.
	c.InitDefaultHelpFlag()
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.AddFlagSet(c.Flags())
	err := flags.ParseAll(rest, checkFlag)
	words := flags.Args()
	switch {
	case isGroup(c) && len(rest) > 0 && !strings.HasPrefix(rest[0], "-") && !placeholder.MatchString(rest[0]):
		return fmt.Errorf("%s has no subcommand %s", c.CommandPath(), rest[0])
	case errors.As(err, new(*pflag.ValueRequiredError)) && !forUser:
		return nil
	case err != nil:
		return err
	case len(words) == 0 && !forUser, isGroup(c), slices.Contains(rest, "-h"), slices.Contains(rest, "--help"):
		return nil
	}
	for _, word := range words {
		if strings.Contains(c.Use, "KEY=VALUE") && strings.Contains(word, "=") {
			err = errors.Join(err, checkName(optionspec.Plugin, "the setting", word))
		}
	}
	return errors.Join(err, c.ValidateArgs(words))
}

func checkFlag(f *pflag.Flag, value string) error {
	switch {
	case f.Hidden:
		return fmt.Errorf("--%s exists only to be refused", f.Name)
	case f.Name == "opt":
		return checkName(optionspec.Network, "-o", value)
	case f.Name == "ipam-opt":
		return checkName(optionspec.IPAM, "--ipam-opt", value)
	case placeholder.MatchString(value):
		return nil
	}
	return f.Value.Set(value)
}

// checkName checks the key of KEY=VALUE.
func checkName(place optionspec.Place, what, option string) error {
	key, _, _ := strings.Cut(option, "=")
	isPlaceholder := slices.Contains([]string{"KEY", "NAME", "OPTION"}, key) || strings.Contains(key, filledIn)
	if key != "" && !isPlaceholder && place.Find(key) != key {
		return fmt.Errorf("%s %s is not in docs/options.md and internal/optionspec", what, key)
	}
	return nil
}
