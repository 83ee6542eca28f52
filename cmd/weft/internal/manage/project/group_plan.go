package project

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
	composetext "github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/progress"
)

// GroupPlan writes a policy group for each service into the files of a project, and may name the policies of its
// networks. It changes no container.
type GroupPlan struct {
	plan     *Plan
	policies Policies // nil unless the networks get names
	groups   []serviceGroup
	names    []namedNetwork
}

// NewGroupPlan reads a project. It changes nothing. Without policies, the plan has only groups.
func NewGroupPlan(ctx context.Context, o Options, policies Policies) (*GroupPlan, error) {
	defer progress.Begin(ctx, "reading the project").End()
	files, err := findFiles(o)
	if err != nil {
		return nil, err
	}
	g := &GroupPlan{plan: &Plan{options: o, files: files}, policies: policies}
	if err := steps.OrInterrupted(ctx, g.prepare(ctx)); err != nil {
		return nil, err
	}
	return g, nil
}

func (g *GroupPlan) prepare(ctx context.Context) error {
	p := g.plan
	if err := p.readUserFiles(); err != nil {
		return err
	}
	p.options.InPlace = true // An override of weft migrate has no part in the edits.
	if err := p.readProject(ctx); err != nil {
		return err
	}
	if p.compose.lacksEndpointOptions() {
		return fmt.Errorf("project %s: Compose %s cannot give a service a group; use Compose 2.27.1 or later",
			p.config.Name, strings.TrimSpace(p.compose.version))
	}
	networks, err := compare.ListNetworks(ctx, p.options.Docker)
	if err != nil {
		return err
	}
	if g.groups, err = p.chooseGroups(networks); err != nil {
		return err
	}
	if g.policies != nil {
		if g.names, err = p.chooseNames(ctx, networks, g.policies); err != nil {
			return err
		}
	}
	if !g.Edits() {
		return nil
	}
	if err := g.planEdits(); err != nil {
		return g.byHand(err)
	}
	if err := g.checkEdits(ctx); err != nil {
		return g.byHand(err)
	}
	g.noteSharedFiles()
	g.noteRulesWithServices()
	return nil
}

func (g *GroupPlan) settings() (settings []composefile.Setting) {
	for _, group := range g.groups {
		settings = append(settings, group.setting())
	}
	return settings
}

// planEdits plans the content of the user's files.
func (g *GroupPlan) planEdits() error {
	p := g.plan
	shares := make([][]composefile.Setting, len(p.userFiles))
	for _, s := range g.settings() {
		i := p.fileForEndpoint(s.Path)
		shares[i] = append(shares[i], s)
	}
	if g.policies == nil {
		return p.planShares(composefile.Groups, shares)
	}
	for _, n := range g.names {
		for _, s := range n.settings(n.value) {
			for _, i := range p.filesFor(s.Path) {
				shares[i] = append(shares[i], s)
			}
		}
	}
	if err := p.planShares(composefile.Init, shares); err != nil {
		return err
	}
	return g.deleteMovedOptions()
}

func (g *GroupPlan) deleteMovedOptions() (err error) {
	for i := range g.plan.userFiles {
		f := &g.plan.userFiles[i]
		for _, n := range g.names {
			for _, option := range n.moved {
				if f.planned, err = composefile.Delete(f.planned, n.option(option)); err != nil {
					return fmt.Errorf("%s: %w", f.path, err)
				}
			}
		}
	}
	return nil
}

// checkEdits has Compose confirm that the edits add the groups and names, move the rules out, and change nothing else.
func (g *GroupPlan) checkEdits(ctx context.Context) error {
	p := g.plan
	text, _, err := p.compose.withFiles(p.files.base).configCommand().outputs(ctx)
	if err != nil {
		return err
	}
	var before map[string]any
	if err := yaml.Unmarshal(text, &before); err != nil {
		return err
	}
	settings := g.settings()
	networks, _ := before["networks"].(map[string]any)
	for _, n := range g.names {
		settings = append(settings, n.settings(n.name)...)
		definition, _ := networks[n.key].(map[string]any)
		options, _ := definition["driver_opts"].(map[string]any)
		for _, option := range n.moved {
			delete(options, option)
		}
	}
	return p.checkPlanned(ctx, before, settings)
}

// byHand returns an error with the lines that the user can paste instead.
func (g *GroupPlan) byHand(cause error) error {
	lines := []string{"Merge these lines into the files that define the services:"}
	section := ""
	for _, service := range sortedKeys(g.plan.config.Services) {
		groups := slices.DeleteFunc(slices.Clone(g.groups), func(group serviceGroup) bool { return group.service != service })
		if len(groups) > 0 && groups[0].section != section {
			section = groups[0].section
			lines = append(lines, "    "+section+":")
		}
		if len(groups) > 0 {
			lines = append(lines, "      "+service+":", "        networks:")
		}
		for _, group := range groups {
			lines = append(lines, "          "+group.key+":", "            driver_opts:", fmt.Sprintf("              group: %q", group.value))
		}
	}
	for _, n := range g.names {
		lines = append(lines, "Give the network "+n.key+" these driver_opts, in place of policy, egress_policy, allow and deny:")
		for _, s := range n.settings(n.value) {
			lines = append(lines, fmt.Sprintf("      %s: %s", s.Path[len(s.Path)-1], s.Value))
		}
		lines = append(lines, fmt.Sprintf("Then store its policy: %sweft policy show %s | %[1]sweft policy set --create %[2]s -", g.plan.options.Sudo, n.name))
	}
	err := fmt.Errorf("project %s cannot be edited safely: %w; paste the lines above, and recreate the containers", g.plan.config.Name, cause)
	return LayoutError{err, lines}
}

// noteSharedFiles names the other projects that the edits affect.
func (g *GroupPlan) noteSharedFiles() {
	p := g.plan
	p.noteLinkedFiles()
	shared := p.projectsWithSameFiles()
	for _, project := range sortedKeys(shared) {
		p.notef("Warning: the project %s reads %s too, and gets the same groups. On a network that both use, it gets the same rights.", project, shared[project])
		if len(g.names) > 0 {
			p.notef("Warning: the next `up` of %s fails until its networks have stored policies too; see `weft policy set --help`.", project)
		}
	}
}

// noteRulesWithServices names the services that a network's rules have in place of their groups.
func (g *GroupPlan) noteRulesWithServices() {
	p := g.plan
	for _, group := range g.groups {
		options := p.config.Networks[group.key].Options
		rules, _ := policy.ParseRules(options["allow"] + "\n" + options["deny"]) // The plugin reports a wrong rule.
		word := strings.ToLower(group.service)
		if word != group.own && slices.Contains(policy.Policy{Allow: rules}.Groups(), word) {
			p.notef("Warning: the rules of %s name %s. If they mean the service, write %s there.", p.config.networkName(group.key), word, group.own)
		}
	}
}

// Edits reports whether a service gets a group, or a network a name.
func (g *GroupPlan) Edits() bool { return len(g.groups) > 0 || len(g.names) > 0 }

// Describe returns the lines that the user reads before agreeing.
func (g *GroupPlan) Describe() []string {
	p := g.plan
	if !g.Edits() {
		return append(slices.Clone(p.notes), "Each service has a group in the project's files already.")
	}
	lines := p.describeEdits()
	for _, n := range g.names {
		lines = append(lines, n.describe()...)
	}
	return append(lines, p.notes...)
}

// Steps returns the steps that edit the files.
func (g *GroupPlan) Steps() (list []steps.Step) {
	for _, n := range g.names {
		list = append(list, n.steps(g.plan.userFiles[0].path)...)
	}
	for _, edit := range g.plan.userFileEdits() {
		list = append(list, edit.Step().UndoneBy(edit.UndoStep()))
	}
	return list
}

// Next returns what is left to do after the edits.
func (g *GroupPlan) Next() []string {
	p := g.plan
	var lines []string
	if orphans := p.orphans(); len(orphans) > 0 { // They would keep Compose from replacing a network, or hold a port.
		lines = append(lines, "First remove the containers of services that the files no longer have, with their files outside of volumes: "+
			dockerCommand(append([]string{"rm", "-f"}, orphans...)...))
	}
	recreate := p.composeCommand(p.upArguments("--force-recreate")...)
	if len(g.names) == 0 {
		return append(lines, "Containers get their groups when they are recreated, which deletes their files outside of volumes: "+recreate)
	}
	if !composetext.RecreatesNetworks(p.compose.version) {
		recreate = p.composeCommand("down") + " && " + p.composeCommand(p.upArguments()...)
	}
	lines = append(lines, "Recreate the containers once, which deletes their files outside of volumes: "+recreate)
	for _, n := range g.names {
		lines = append(lines, "After that, this applies an edited policy without a restart: "+p.options.Sudo+steps.Line("weft policy set", n.name, n.file))
	}
	return lines
}
