package migrate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/progress"
)

// GroupPlan writes a policy group for each service into the files of a project. It changes no container.
type GroupPlan struct {
	plan   *Plan
	groups []serviceGroup
}

// NewGroupPlan reads a project. It changes nothing, but locks the project until [GroupPlan.Close].
func NewGroupPlan(ctx context.Context, o Options) (*GroupPlan, error) {
	defer progress.Begin(ctx, "reading the project").End()
	files, err := findFiles(o)
	if err != nil {
		return nil, err
	}
	g := &GroupPlan{plan: &Plan{options: o, files: files}}
	if err := g.plan.lock(); err != nil {
		return nil, err
	}
	if err := steps.OrInterrupted(ctx, g.prepare(ctx)); err != nil {
		g.Close()
		return nil, err
	}
	return g, nil
}

// Close releases the project's lock.
func (g *GroupPlan) Close() { g.plan.Close() }

func (g *GroupPlan) prepare(ctx context.Context) error {
	p := g.plan
	if err := p.readUserFiles(); err != nil {
		return err
	}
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
	if g.groups, err = p.chooseGroups(networks); err != nil || len(g.groups) == 0 {
		return err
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
	return p.planShares(composefile.Groups, shares)
}

// checkEdits has Compose confirm that the edits add the groups, and change nothing else.
func (g *GroupPlan) checkEdits(ctx context.Context) error {
	p := g.plan
	text, _, err := p.compose.withFiles(p.files.base).configCommand().outputs(ctx)
	if err != nil {
		return err
	}
	var before any
	if err := yaml.Unmarshal(text, &before); err != nil {
		return err
	}
	return p.checkPlanned(ctx, before, g.settings())
}

// byHand returns an error with the lines that the user can paste instead.
func (g *GroupPlan) byHand(cause error) error {
	lines := []string{"Merge these lines into the files that define the services:", "    services:"}
	for _, service := range sortedKeys(g.plan.config.Services) {
		groups := slices.DeleteFunc(slices.Clone(g.groups), func(group serviceGroup) bool { return group.service != service })
		if len(groups) > 0 {
			lines = append(lines, "      "+service+":", "        networks:")
		}
		for _, group := range groups {
			lines = append(lines, "          "+group.key+":", "            driver_opts:", fmt.Sprintf("              group: %q", group.value))
		}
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

// Edits reports whether a service gets a group.
func (g *GroupPlan) Edits() bool { return len(g.groups) > 0 }

// Describe returns the lines that the user reads before agreeing.
func (g *GroupPlan) Describe() []string {
	p := g.plan
	if !g.Edits() {
		return append(slices.Clone(p.notes), "Each service has a group in the project's files already.")
	}
	return append(p.describeEdits(), p.notes...)
}

// Steps returns the steps that edit the files.
func (g *GroupPlan) Steps() (list []steps.Step) {
	for _, f := range g.plan.userFiles {
		if f.changes() {
			edit := replaceText("# edit ", f.path, f.text, f.planned)
			list = append(list, edit.UndoneBy(replaceText("# restore ", f.path, f.planned, f.text)))
		}
	}
	return list
}

// ApplyCommand returns the command that gives the containers their groups.
func (g *GroupPlan) ApplyCommand() string {
	return g.plan.composeCommand("up", "-d", "--force-recreate")
}
