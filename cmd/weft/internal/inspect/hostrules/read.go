package hostrules

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// Listings has the rules as their programs print them, with Docker's and weft's rules in iptables.
type Listings struct {
	Iptables []IptablesListing
	Nftables []NftablesListing // all tables, in the order of their creation
	IPSets   string            // the output of ipset save, if a rule uses a set
	Routing  map[string]string // the output of ip rule show, by the flags -4 and -6
	Routes   map[string]string // the output of ip route show table all, by the same flags
	Links    []Link
	// FiltersBridges says for iptables and ip6tables whether br_netfilter shows them the packets within a bridge.
	FiltersBridges map[string]bool
}

// IptablesListing is the output of iptables-save, for one IP family and one variant.
type IptablesListing struct {
	Program string // the command that changes these rules, such as ip6tables or iptables-legacy
	Legacy  bool
	Text    string
}

// NftablesListing is the output of nft --handle list table.
type NftablesListing struct {
	Table string // its family and name
	Text  string // empty for a table of weft's
}

// IsDockers reports whether the table is that of Docker's nftables backend.
func (l NftablesListing) IsDockers() bool { return strings.HasSuffix(l.Table, " "+DockersTable) }

// Read reads the rules as the administrator's tools print them, so that a message can quote them. Without root, it
// gets only the routing rules.
func Read(ctx context.Context, superuser bool) (rs Rules) {
	rs.readRoutingRules(ctx)
	if !superuser {
		rs.Unread = "that needs root"
		return rs
	}
	rs.Links = ParseLinks(rs.output(ctx, "ip", "-oneline", "address", "show"))
	saved := rs.readIptables(ctx)
	rs.readIPSets(ctx)
	rs.readNftables(ctx, saved)
	return rs
}

func (rs *Rules) readRoutingRules(ctx context.Context) {
	rs.Routing, rs.Routes = map[string]string{}, map[string]string{}
	for _, family := range []string{"-4", "-6"} {
		if family == "-4" || kernelHasIPv6() {
			rs.Routing[family] = rs.requiredOutput(ctx, "ip", family, "-details", "rule", "show")
			rs.Routes[family] = rs.output(ctx, "ip", family, "route", "show", "table", "all")
			rs.List = append(rs.List, ParseRoutingRules(family, rs.Routing[family])...)
		}
	}
}

// readIptables adds the rules of iptables, and returns the output of iptables-save.
func (rs *Rules) readIptables(ctx context.Context) string {
	var saved strings.Builder
	rs.FiltersBridges = map[string]bool{}
	for _, family := range []string{"iptables", "ip6tables"} {
		setting, _ := os.ReadFile("/proc/sys/net/bridge/bridge-nf-call-" + family) // The file comes with the module.
		rs.FiltersBridges[family] = string(setting) == "1\n"
		for _, listing := range rs.listIptables(ctx, family) {
			listing.Text = onOneLine(iptablesText, listing.Text)
			rs.Iptables = append(rs.Iptables, listing)
			saved.WriteString(listing.Text)
		}
	}
	rs.List = append(rs.List, ParseIptables(rs.Iptables...)...)
	return saved.String()
}

// listIptables returns the rules of each variant of iptables or ip6tables that has any.
func (rs *Rules) listIptables(ctx context.Context, family string) (list []IptablesListing) {
	plainIsLegacy := isLegacy(family)
	for _, variant := range []string{"-nft", "-legacy"} {
		listing := IptablesListing{Program: family, Legacy: variant == "-legacy", Text: rs.output(ctx, family+variant+"-save")}
		if listing.Legacy != plainIsLegacy {
			listing.Program += variant
		}
		if listing.Text != "" {
			list = append(list, listing)
		}
	}
	if len(list) > 0 {
		return list
	}
	return []IptablesListing{{Program: family, Legacy: plainIsLegacy, Text: rs.output(ctx, family+"-save")}}
}

// LineBreak stands for a line break in a rule's comment or log prefix, so that each rule has one line.
const LineBreak = "\u2424"

// These match the free texts of rules.
var (
	iptablesText = lazyregexp.New(`(?s)--(comment|log-prefix|nflog-prefix) "(\\.|[^"\\])*"`)
	nftablesText = lazyregexp.New(`\b(comment|prefix) "[^"]*"`)
)

func onOneLine(freeText lazyregexp.Regexp, listing string) string {
	return freeText().ReplaceAllStringFunc(listing, func(text string) string { return strings.ReplaceAll(text, "\n", LineBreak) })
}

// isLegacy reports whether the command iptables or ip6tables is a link to anything but the variant for nftables.
func isLegacy(name string) bool {
	program, _ := findSystemProgram(name)
	target, err := filepath.EvalSymlinks(program.Name)
	return err == nil && !strings.Contains(filepath.Base(target), "nft")
}

func (rs *Rules) readIPSets(ctx context.Context) {
	if slices.ContainsFunc(rs.List, func(r Rule) bool { return len(r.ipsets) > 0 }) {
		rs.IPSets = rs.requiredOutput(ctx, "ipset", "save")
		rs.ExpandIPSets(rs.IPSets)
	}
}

// handleComment matches what nft --handle adds to a line.
var handleComment = lazyregexp.New(`(?m) # handle \d+$`)

func (rs *Rules) readNftables(ctx context.Context, savedByIptables string) {
	if _, found := findSystemProgram("nft"); !found {
		rs.Hidden = "the program nft is not installed"
	}
	if strings.Contains(savedByIptables, "' is incompatible") {
		rs.Hidden = "iptables cannot list a table that nft has written"
	}
	for line := range strings.Lines(rs.output(ctx, "nft", "list", "tables")) {
		listing := NftablesListing{Table: strings.TrimSpace(strings.TrimPrefix(line, "table "))}
		if !weftsTable().MatchString(listing.Table) {
			listing.Text = rs.output(ctx, "nft", append([]string{"--stateless", "--handle", "list", "table"}, strings.Fields(listing.Table)...)...)
		}
		listing.Text = onOneLine(nftablesText, listing.Text)
		rs.Nftables = append(rs.Nftables, listing)
		if !listing.IsDockers() {
			rs.List = append(rs.List, ParseNftables(listing.Table, handleComment().ReplaceAllString(listing.Text, ""), savedByIptables)...)
		}
	}
}

// output runs a program if it is installed, and notes its failure in Unread.
func (rs *Rules) output(ctx context.Context, name string, args ...string) string {
	program, found := findSystemProgram(name)
	if !found {
		return ""
	}
	out, err := program.Output(ctx, args...)
	if err != nil {
		rs.Unread = err.Error()
	}
	return string(out)
}

// requiredOutput is like output, but also notes that the program is missing.
func (rs *Rules) requiredOutput(ctx context.Context, name string, args ...string) string {
	if _, found := findSystemProgram(name); !found {
		rs.Unread = "the program " + name + " is not installed"
	}
	return rs.output(ctx, name, args...)
}

func kernelHasIPv6() bool {
	_, err := os.Stat("/proc/sys/net/ipv6")
	return err == nil
}

// systemDirectories has the directories that the PATH of cron lacks, and that in which k3s has its own ipset.
var systemDirectories = []string{"/usr/sbin/", "/sbin/", "/var/lib/rancher/k3s/data/current/bin/"}

// findSystemProgram looks in the PATH, and then in systemDirectories.
func findSystemProgram(name string) (program steps.Program, found bool) {
	for _, dir := range append([]string{""}, systemDirectories...) {
		if path, err := exec.LookPath(dir + name); err == nil {
			return steps.Program{Name: path}, true
		}
	}
	return program, false
}
