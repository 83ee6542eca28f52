// Package migrate moves the networks of a Compose project from Docker's drivers to weft, and back. It writes an
// override file or edits the user's own, and has Compose recreate the containers. It never removes a volume.
//
// It does not change the kernel itself: Compose has Docker create the networks, and Docker calls the plugin, as for any
// other network. Package netmove moves a network that no project owns.
//
// Entry points: NewPlan, Plan.Describe, Plan.Run. NewPinPlan edits and recreates services for weft address pin.
// NewGroupPlan gives services their groups for weft policy groups.
package migrate

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/portreader"
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/dependents"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/safefile"
)

// Options selects a project, starting from the working directory, and says what to do with it.
type Options struct {
	Files, EnvFiles []string // Files and EnvFiles are Compose's -f and --env-file.
	Project         string   // Project is Compose's -p.
	ProjectDir      string   // ProjectDir is Compose's --project-directory.
	InPlace         bool     // InPlace edits the user's files instead of writing an override.
	Undo            bool
	DryRun          bool          // DryRun is for the advice that repeats the user's command.
	Driver          string        // Driver is the engine's name for the plugin, such as weft:latest.
	Egress          string        // Egress is engine or driver. If it is empty, the services decide.
	Wait            time.Duration // Wait is how long names and ports may take to work again.
	Superuser       bool          // Superuser allows lookups from inside containers.
	Sudo            string        // Sudo precedes the commands that the user is advised to type.
	Plugin          string        // Plugin is --plugin, if the user has typed it.
	Docker          docker.Client
	Env             func(string) string

	Engine    engine.Config // Engine has the settings of dockerd.
	EngineErr error         // EngineErr says why some of them may be missing.
	// Endpoints returns weft's endpoints, which have the ports that Docker does not know.
	Endpoints func(context.Context) ([]status.Endpoint, error)

	pinArgs []string // the arguments of weft, if the plan serves a [PinPlan]
}

func (o Options) pins() bool { return len(o.pinArgs) > 0 }

// Plan is a change of a project that has passed all checks which need no downtime.
type Plan struct {
	options    Options
	files      projectFiles
	userFiles  []userFile
	locks      []safefile.Lock // of the project's directory
	compose    compose
	config     config
	containers []engine.Container // those of the project
	others     []engine.Container
	networks   map[string]compare.Network // the engine's networks before the change, by name
	resumed    *journal                   // the journal of an earlier run that was killed, or nil
	unfinished []string                   // the names of the duplicate containers that it left
	moving     []string                   // the engine's names of the networks that change their driver
	newText    string                     // the override to write, or to merge into userFiles, if any
	hasList    bool                       // whether .env has weft's line
	notes      []string

	userOverride *userFile          // the edited override that --undo leaves to the user, or nil
	added        map[string]network // the settings that the files get, by the network's key
	endpoints    endpointSettings   // those for the services
	rules        hostrules.Rules
	baseline     compare.Baseline
	prediction   compare.Prediction
	result       compare.Result // of the checks after the start

	senders []compare.Sender
	grants  []compare.Grant

	stoppedPlugins docker.StoppedPlugins
	watch          dependents.Watch
}

// NewPlan reads a project and its containers. It changes nothing, but locks the project until [Plan.Close].
func NewPlan(ctx context.Context, o Options) (*Plan, error) {
	defer progress.Begin(ctx, "reading the project, and testing what works now").End()
	files, err := findFiles(o)
	if err != nil {
		return nil, err
	}
	p := &Plan{options: o, files: files}
	if err := p.lock(); err != nil {
		return nil, err
	}
	if err := steps.OrInterrupted(ctx, p.prepare(ctx)); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

func (p *Plan) prepare(ctx context.Context) (err error) {
	if err := p.readUserFiles(); err != nil {
		return err
	}
	if err := p.checkEncodings(); err != nil {
		return err
	}
	if err := p.checkEdits(); err != nil {
		return err
	}
	if err := p.readProject(ctx); err != nil {
		return err
	}
	if err := p.checkOrigin(); err != nil {
		return err
	}
	if err := p.checkOverrideNetworks(); err != nil {
		return err
	}
	if err := p.planRevert(ctx); err != nil {
		return err
	}
	if p.options.Undo {
		notes, err := pinsAfterUndo(p.userFiles, p.config, p.options.Sudo)
		if err != nil {
			return err
		}
		p.notes = append(p.notes, notes...)
	}
	if err := p.readJournal(); err != nil {
		return err
	}
	p.networks, err = compare.ListNetworks(ctx, p.options.Docker)
	if err != nil {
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
	if err := p.predictChanges(ctx); err != nil {
		return err
	}
	if err := p.checkUnsetVariables(ctx); err != nil {
		return err
	}
	if err := p.planEdits(ctx); err != nil {
		return err
	}
	if p.addsList() && linksElsewhere(p.files.dotEnv) {
		return fmt.Errorf("%s is a link, so weft's COMPOSE_FILE in it would break the projects that share it; "+
			"replace it with a copy, or name the project's files with -f", p.files.dotEnv)
	}
	if len(p.moving) == 0 {
		return nil
	}
	if err := p.findStoppedPlugins(ctx); err != nil {
		return err
	}
	if err := p.checkOthers(ctx); err != nil {
		return err
	}
	if err := p.checkContainers(ctx); err != nil {
		return err
	}
	if err := p.checkStartable(ctx); err != nil {
		return err
	}
	if err := p.checkDockersChains(ctx); err != nil {
		return err
	}
	p.noteHooks()
	p.noteInitJobs()
	p.noteIrreversible()
	return p.checkUnappliedEdits(ctx)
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
	p.compose, err = findCompose(ctx, o.Docker.CLI, slices.ContainsFunc(all, ofV1))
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
	readers := portreader.Find(all)
	p.config.portReaders = map[string]string{}
	for _, c := range all {
		if p.config.owns(c) {
			p.config.portReaders[c.Service] = readers.Reason(c)
			p.containers = append(p.containers, c)
		} else {
			p.others = append(p.others, c)
		}
	}
	return nil
}

// chooseNetworks decides on the override, and finds the networks that lack the driver which the files then give them.
// After a kill, it replaces the others too, because some containers may still refer to their predecessors.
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
		case (actual.Driver != want || p.resumed != nil) && (found || used):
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
	if err := p.chooseEgress(override); err != nil {
		return nil, err
	}
	if err := p.completeOverride(override); err != nil {
		return nil, err
	}
	p.added = override
	p.noteDifferences(override)
	return override, p.setOverrideText()
}

// Recreates reports whether the plan recreates containers.
func (p *Plan) Recreates() bool {
	return (len(p.moving) > 0 || p.options.pins()) && len(p.containers) > 0
}

func (p *Plan) addsList() bool {
	return p.usesOverride() && p.files.list != "" && !p.hasList
}
