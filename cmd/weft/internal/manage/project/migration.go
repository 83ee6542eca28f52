package project

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/portreader"
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
	"github.com/weftnet/weft/cmd/weft/internal/manage/move"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/progress"
)

// Options selects a project, starting from the working directory, and says what to do with it.
type Options struct {
	move.Options             // Options describes the host, and has the direction.
	Files, EnvFiles []string // Files and EnvFiles are Compose's -f and --env-file.
	Project         string   // Project is Compose's -p.
	ProjectDir      string   // ProjectDir is Compose's --project-directory.
	InPlace         bool     // InPlace edits the user's files instead of writing an override.
	DryRun          bool     // DryRun is for the advice that repeats the user's command.
	Driver          string   // Driver is the engine's name for the plugin, such as weft:latest.
	Egress          string   // Egress is engine or driver. If it is empty, the services decide.
	Plugin          string   // Plugin is --plugin, if the user has typed it.
	Env             func(string) string
}

// Plan is a change of a project that has passed all checks which need no downtime.
type Plan struct {
	options    Options
	files      projectFiles
	userFiles  []userFile
	compose    compose
	config     config
	containers []engine.Container // those of the project's services
	guests     []engine.Container // the others on the project's own networks
	others     []engine.Container // all but those of the services
	readers    portreader.Readers
	networks   compare.Networks // the engine's networks before the change, by name
	notes      []string

	mover   *move.Plan
	resumed bool            // whether mover only finishes or reverses the move of a killed command
	earlier *earlierJournal // what a killed command of 1.4.0 has left, or nil
	edits   []composefile.Edit

	moving       []string            // the engine's names of the networks that are replaced
	newText      string              // the override to write, or to merge into userFiles, if any
	hasList      bool                // whether .env has weft's line
	userOverride *userFile           // the edited override that --undo leaves to the user, or nil
	added        map[string]network  // the settings that the files get, by the network's key
	endpoints    endpointSettings    // those for the services on their networks
	labels       map[string][]string // those that services get for Traefik, as KEY=VALUE
	recreated    []string            // the services that Compose recreates after the move

	rules    hostrules.Rules
	baseline compare.Baseline
	senders  []compare.Sender
	grants   []compare.Grant
}

// NewPlan reads a project and its containers. It changes nothing, but keeps other moves out until [Plan.Close].
func NewPlan(ctx context.Context, o Options) (*Plan, error) {
	defer progress.Begin(ctx, "reading the project, and testing what works now").End()
	mover, err := move.Open(ctx, o.Options)
	if err != nil {
		return nil, o.adviseSudo(err)
	}
	p := &Plan{options: o, mover: mover}
	p.resumed, err = mover.Resume(ctx, o.isOwn)
	if err == nil && !p.resumed {
		err = p.prepare(ctx)
	}
	if err := steps.OrInterrupted(ctx, err); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// Close releases the plan's locks.
func (p *Plan) Close() { p.mover.Close() }

// isOwn reports whether a task is that of the same command in the same directory, in either direction.
func (o Options) isOwn(t move.Task) bool {
	return sameFile(t.Dir, ".") && slices.Equal(t.Args, o.migrateArgs())
}

func (p *Plan) prepare(ctx context.Context) (err error) {
	if p.files, err = findFiles(p.options); err != nil {
		return err
	}
	if err := p.readUserFiles(); err != nil {
		return err
	}
	if err := p.checkEdits(); err != nil {
		return err
	}
	if err := p.readProject(ctx); err != nil {
		return err
	}
	if err := cmp.Or(p.checkOrigin(), p.checkVariables(), p.checkOverrideNetworks()); err != nil {
		return err
	}
	if err := p.planRevert(ctx); err != nil {
		return err
	}
	if err := p.readEarlierJournal("migrate"); err != nil {
		return err
	}
	if err := p.planNetworks(ctx); err != nil {
		return err
	}
	if err := p.planEdits(ctx); err != nil {
		return err
	}
	if p.edits, err = p.fileEdits(); err != nil {
		return err
	}
	return p.planMove(ctx)
}

// planNetworks chooses the networks that move and their settings, and names what will differ.
func (p *Plan) planNetworks(ctx context.Context) (err error) {
	if p.options.Undo {
		notes, err := pinsAfterUndo(p.userFiles, p.config, p.options.Sudo)
		if err != nil {
			return err
		}
		p.notes = append(p.notes, notes...)
	}
	if p.networks, err = compare.ListNetworks(ctx, p.options.Docker); err != nil {
		return err
	}
	if err := p.readGuests(ctx); err != nil {
		return err
	}
	p.rules = hostrules.Read(ctx, p.options.Superuser)
	p.readSenders(ctx)
	if err := p.chooseNetworks(ctx, p.networks); err != nil {
		return err
	}
	p.planWayBack()
	if err := p.planAllowedAddresses(); err != nil {
		return err
	}
	return p.predictChanges(ctx)
}

// checkEdits refuses to remove or to ignore what the user has changed in weft's lines.
func (p *Plan) checkEdits() error {
	f := p.files
	text, _ := readFile(f.dotEnv) // Compose reports a .env that it cannot read.
	line := addedList().FindString(text)
	p.hasList = strings.Contains(line, filepath.Base(f.override))
	if p.options.Undo && len(p.options.Files) == 0 && !linksElsewhere(f.dotEnv) { // The override may be gone, and its name with it.
		p.hasList = line != ""
	}
	if f.listEdited {
		return fmt.Errorf("%s: COMPOSE_FILE was edited, or the project's files have changed; delete weft's comment above that line, and try again", f.dotEnv)
	}
	return p.keepEditedOverride()
}

// readProject has Compose resolve the project, and finds its containers.
func (p *Plan) readProject(ctx context.Context) error {
	o := p.options
	all, err := o.Docker.ListContainers(ctx)
	if err != nil {
		return err
	}
	ofV1 := func(c engine.Container) bool {
		return p.startedHere(c) && strings.HasPrefix(composeLabel(c, "version"), "1.")
	}
	p.compose, err = findCompose(ctx, o.Docker, slices.ContainsFunc(all, ofV1))
	if err != nil {
		return err
	}
	p.compose = p.compose.with(o.projectFlags()...)
	files := p.files.base
	if p.files.text != "" && !o.Undo {
		files = p.files.withOverride()
	}
	if err := p.resolve(ctx, files, all); err != nil {
		return err
	}
	all, err = o.Docker.InspectListed(ctx, all, func(c engine.Container) bool { return p.config.owns(c) || portreader.IsCandidate(c) })
	if err != nil {
		return err
	}
	p.readers = portreader.Find(all)
	for _, c := range all {
		if p.config.owns(c) {
			p.containers = append(p.containers, c)
		} else {
			p.others = append(p.others, c)
		}
	}
	return nil
}

// readGuests inspects the containers on the project's own networks that belong to none of its services.
func (p *Plan) readGuests(ctx context.Context) (err error) {
	isOwn := func(e engine.Endpoint) bool {
		return p.networks[e.NetworkName].Labels[labelPrefix+"project"] == p.config.Name
	}
	listed := slices.DeleteFunc(slices.Clone(p.others), func(c engine.Container) bool { return !slices.ContainsFunc(c.Endpoints, isOwn) })
	p.guests, err = p.options.Docker.InspectListed(ctx, listed, func(engine.Container) bool { return true })
	return err
}

// attached returns the containers of the services, and the guests.
func (p *Plan) attached() []engine.Container { return slices.Concat(p.containers, p.guests) }

// chooseNetworks decides on the override, and finds the networks that lack the driver which the files then give them.
// After a killed command of 1.4.0, it replaces the others too, because some containers may still refer to their predecessors.
func (p *Plan) chooseNetworks(ctx context.Context, present map[string]compare.Network) (err error) {
	for key, n := range p.config.Networks {
		if actual, found := present[p.config.networkName(key)]; found && actual.Labels[labelPrefix+"project"] != p.config.Name {
			n.External = true
			p.config.Networks[key] = n
		}
	}
	var override map[string]network
	if !p.options.Undo && p.files.text == "" {
		override, err = p.planOverride(ctx)
		if err != nil {
			return err
		}
	} else if p.options.Egress != "" && !p.options.Undo {
		p.notef("--egress does not change the existing %s. To apply it, type: %s", p.files.override, p.redoCommand())
	}
	for _, key := range sortedKeys(p.config.Networks) {
		n, name := p.config.Networks[key], p.config.networkName(key)
		want := cmp.Or(override[key].Driver, n.driver())
		actual, found := present[name]
		used := slices.ContainsFunc(p.containers, func(c engine.Container) bool { return c.AttachedTo(name) })
		switch {
		case p.options.Undo && n.external():
		case p.options.Undo && !n.movable():
			p.notef("The network %s keeps its driver, %s, which your own lines name.", name, want)
			p.notes = append(p.notes, n.undoByHand()...)
		case n.external():
			p.notef("The network %s stays as it is: it is external to this project.%s", name, p.options.externalAdvice(actual))
		case !p.options.Undo && want != p.options.Driver && n.movable():
			p.notef("The network %s is not in %s. To move it, type: %s", name, p.files.override, p.redoCommand())
		case !p.options.Undo && want != p.options.Driver:
			p.notef("The network %s keeps its driver, %s.", name, want)
		case actual.Driver != want && actual.Internal && !n.Internal:
			return fmt.Errorf("network %s is internal, but not in the project's files; write internal: true there, or apply that change first", name)
		case (actual.Driver != want || p.earlier != nil) && (found || used):
			p.moving = append(p.moving, name)
		case p.lostNames(key):
			p.notef("Services have lost their names on %s, so it is created again.", name)
			p.moving = append(p.moving, name)
		}
	}
	return nil
}

// planOverride returns the settings to write for each network, by its key.
func (p *Plan) planOverride(ctx context.Context) (override map[string]network, err error) {
	override = p.baseOverride()
	if len(override) == 0 {
		return nil, nil
	}
	if err := p.checkIgnoredPorts(override); err != nil {
		return nil, err
	}
	if err := p.keepGateways(override); err != nil {
		return nil, err
	}
	p.keepSubnets(override)
	p.keepAddresses(override)
	p.keepBridgeNames(override)
	p.keepSourceAddresses(ctx, override)
	if err := p.chooseEgress(ctx, override); err != nil {
		return nil, err
	}
	if err := p.completeOverride(override); err != nil {
		return nil, err
	}
	p.added = override
	p.noteDifferences(override)
	return override, p.setOverrideText()
}

func (p *Plan) addsList() bool {
	return p.usesOverride() && p.files.list != "" && !p.hasList
}
