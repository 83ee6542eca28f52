// Package savedrules finds weft's rules in the files from which a host loads its nftables ruleset, tests whether they
// would load at boot, and says how to delete them. It changes no file.
package savedrules

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// usualFiles has patterns for the files in which distributions and their guides keep the output of nft list ruleset.
var usualFiles = []string{
	"/etc/nftables.conf", "/etc/nftables.nft", "/etc/nftables.rules", "/etc/sysconfig/nftables.conf", "/var/lib/nftables/rules-save",
	"/etc/nftables/*.nft", "/etc/nftables/*.conf", "/etc/nftables.d/*.nft", "/etc/nftables.d/*.conf",
}

var (
	tableStart = lazyregexp.New(`^\W*table\s+(\w+)\s+([^\s{]+)\s*\{`)
	// ownName matches the name of an instance's tables, and that of its backup of the records.
	ownName = lazyregexp.New(`^(` + datapath.TableName + `(?:_\w+)?)(\.records)?$`)
	// forwardRule matches weft's rules in iptables' FORWARD, for sed -E too. If a saved rule had its comment in a match
	// of xt_comment, nft has omitted or misplaced it.
	forwardRule = lazyregexp.New(`accept comment "(weft|weft_\w+)"|^\s*mark and 0x10000000 == .*accept`)
	// bareAccept matches what nft 1.0.6 prints for these rules if iptables' extensions are not installed. A comment in
	// a match of xt_comment is lost too.
	bareAccept = lazyregexp.New(`^\s*counter( packets \d+ bytes \d+)? accept\s*($|#|;|comment "weft(_\w+)?")`)
	// stringOrComment matches the parts of a line in which braces do not count.
	stringOrComment = lazyregexp.New(`"[^"]*"|#.*`)
)

// File is a saved ruleset that has rules of weft's.
type File struct {
	Path      string
	tables    []table  // weft's tables
	forward   []string // weft's rules in iptables' FORWARD chains
	instances []string // the table names of the instances to which both belong
	// reformatted is set if sed would miss the start or the end of a table, and could delete other rules.
	reformatted bool
	// unnamedAccept is set if FORWARD has a bare accept without a comment. Only the user can tell whether it is weft's.
	unnamedAccept bool
}

// table is the text of a table, without the lines that are comments.
type table struct {
	family, name string
	lines        []string
}

// Find returns the usual files below root that have rules of weft's.
func Find(root string) (files []File) {
	root = filepath.Join("/", root)
	for _, pattern := range usualFiles {
		paths, _ := filepath.Glob(filepath.Join(root, pattern)) // Glob fails only for a malformed pattern
		for _, path := range paths {
			text, err := input.ReadBytes(path, input.MaxDataSize)
			if err != nil {
				continue
			}
			if f := parse(string(text)); len(f.instances) > 0 {
				f.Path = filepath.Join("/", strings.TrimPrefix(path, root))
				files = append(files, f)
			}
		}
	}
	return files
}

func parse(text string) (f File) {
	tables := splitTables(text)
	for _, t := range tables {
		name := ownName().FindStringSubmatch(t.name)
		// A user's own table may have a name like weft_extra.
		if name != nil && (name[1] == datapath.TableName || name[2] != "" || slices.ContainsFunc(t.lines, hasTag)) {
			f.instances = append(f.instances, name[1])
		}
	}
	for _, t := range tables {
		switch {
		case f.Has(strings.TrimSuffix(t.name, ".records")):
			f.tables = append(f.tables, t)
			f.reformatted = f.reformatted || !t.asListed()
		case t.name == "filter" && (t.family == "ip" || t.family == "ip6"):
			f.addForwardRules(t)
		}
	}
	return f
}

func hasTag(rule string) bool { return strings.Contains(rule, `comment "weft `) }

func (f *File) addForwardRules(t table) {
	inForward := false
	for _, line := range t.lines {
		if strings.Contains(line, "chain FORWARD ") {
			inForward = true
		} else if strings.TrimSpace(line) == "}" {
			inForward = false
		}
		if !inForward {
			continue
		}
		if match := forwardRule().FindStringSubmatch(line); match != nil {
			f.forward = append(f.forward, line)
			f.instances = append(f.instances, cmp.Or(match[1], datapath.TableName))
			f.reformatted = f.reformatted || !t.asListed()
		} else if bareAccept().MatchString(line) {
			f.unnamedAccept = true
		}
	}
}

func splitTables(text string) (tables []table) {
	depth := 0
	for line := range strings.Lines(text) {
		if strings.HasPrefix(strings.TrimSpace(line), "#") {
			continue
		}
		if start := tableStart().FindStringSubmatch(line); start != nil {
			tables = append(tables, table{family: start[1], name: start[2]})
			depth = 0
		} else if depth <= 0 {
			continue
		}
		last := &tables[len(tables)-1]
		last.lines = append(last.lines, strings.TrimRight(line, " \t\r\n"))
		code := stringOrComment().ReplaceAllString(line, "")
		depth += strings.Count(code, "{") - strings.Count(code, "}")
	}
	return tables
}

// asListed reports whether the table starts and ends as nft prints it.
func (t table) asListed() bool {
	end := slices.IndexFunc(t.lines, func(line string) bool { return strings.HasPrefix(line, "}") })
	return strings.HasPrefix(t.lines[0], "table "+t.family+" "+t.name+" ") && end == len(t.lines)-1
}

// Has reports whether the file has rules of the instance whose tables have that name.
func (f File) Has(tableName string) bool { return slices.Contains(f.instances, tableName) }

// ForwardsEverything reports whether FORWARD has a rule that looks like weft's without its mark match.
func (f File) ForwardsEverything() bool {
	return f.unnamedAccept || slices.ContainsFunc(f.forward, bareAccept().MatchString)
}

// Remedy returns the command that copies the file, deletes weft's rules from it, and checks the rest. The copy is in
// /etc, because the ruleset may include every file of the original's directory.
func (f File) Remedy() string {
	backup := steps.Line("cp", "-p", "--backup=numbered", f.Path, "/etc/"+filepath.Base(f.Path)+".with-weft")
	check := steps.Line("nft", "-c", "-f", f.Path)
	if f.unnamedAccept {
		return backup + `, delete weft's tables and its rules in FORWARD with an editor, including each bare "counter ... accept" ` +
			"that you did not add (it forwards everything), then " + check
	}
	if f.reformatted {
		return backup + ", delete weft's tables and its rules in FORWARD with an editor, then " + check
	}
	names := slices.Compact(slices.Sorted(slices.Values(f.instances)))
	script := `/^table \w+ (` + strings.Join(names, "|") + `)(\.records)? /,/^}/d`
	if len(f.forward) > 0 {
		script += `; /^table ip6? filter /,/^}/{/chain FORWARD /,/^\s*}/{/` + forwardRule().String() + `/d}}`
	}
	return backup + " && " + steps.Line("sed", "-Ei", "--follow-symlinks", script, f.Path) + " && " + check
}
