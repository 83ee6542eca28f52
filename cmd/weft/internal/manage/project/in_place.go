package project

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
)

// userFile is one of the user's Compose files.
type userFile struct {
	path          string
	text, planned string    // its content before and after the change
	included      bool      // whether another file includes it
	includes      []include // the entries of its own include
}

func (f userFile) changes() bool { return f.planned != f.text }

// marked reports whether the file has lines of weft.
func (f userFile) marked() bool { return composefile.Migrate.Revert(f.text) != f.text }

// LayoutError says that weft cannot edit the files of a project safely.
type LayoutError struct {
	error
	ByHand []string // ByHand has the lines to paste, and what to do with them.
}

// readUserFiles reads the files that --in-place edits. If one has weft's lines, the flag is implied.
func (p *Plan) readUserFiles() (err error) {
	if err := composefile.CheckSize(p.files.dotEnv); err != nil {
		return err
	}
	if err := composefile.CheckSizeWithReferences(p.files.workingDir(), p.files.withOverride()); err != nil {
		return err
	}
	for _, path := range append(p.files.withOverride(), p.files.dotEnv) {
		if err := composefile.CheckIntact(path); err != nil {
			return err
		}
	}
	if err := p.checkEncodings(); err != nil {
		return err
	}
	if p.userFiles, err = p.options.readWithIncludes(p.files); err != nil {
		return err
	}
	p.options.InPlace = p.options.InPlace && !p.options.Undo || slices.ContainsFunc(p.userFiles, userFile.marked)
	return nil
}

// Edits reports whether the plan changes a Compose file of the user.
func (p *Plan) Edits() bool { return slices.ContainsFunc(p.userFiles, userFile.changes) }

// planRevert plans to take weft's lines out of the user's files, and gives the plan the networks that then remain.
func (p *Plan) planRevert(ctx context.Context) error {
	if !p.options.InPlace || !p.options.Undo {
		return nil
	}
	for i, f := range p.userFiles {
		p.userFiles[i].planned = composefile.Migrate.Revert(f.planned)
	}
	text, err := p.plannedConfig(ctx)
	if err != nil {
		return fmt.Errorf("the project is not valid without weft's lines: %w; remove them by hand, and repeat this command", err)
	}
	reverted, err := parseConfig(text)
	if err != nil {
		return err
	}
	for _, key := range sortedKeys(reverted.Networks) {
		n, present := reverted.Networks[key], p.config.Networks[key]
		keepsOnlyDriver := n.Driver == present.Driver && n.IPAM.Driver != present.IPAM.Driver && !n.movable()
		keepsOnlyIPAM := n.Driver != present.Driver && n.IPAM.Driver == present.Driver
		if keepsOnlyDriver || keepsOnlyIPAM {
			return fmt.Errorf("network %s has a line \"driver: %s\" without weft's comment; remove that line or name the earlier driver, and repeat this command", key, present.Driver)
		}
	}
	p.config.Networks = reverted.Networks
	p.noteSharedFiles()
	return nil
}

// planEdits plans to write the settings of the override, whether new or present, into the user's files.
func (p *Plan) planEdits(ctx context.Context) error {
	override := cmp.Or(p.newText, p.files.text)
	if !p.options.InPlace || p.options.Undo {
		return nil
	}
	if p.options.Egress != "" && p.earlier == nil && slices.ContainsFunc(p.userFiles, userFile.marked) {
		p.notef("--egress does not change the networks that have moved. To apply it, type: %s", p.redoCommand())
	}
	if override == "" {
		return nil
	}
	if edited(override) {
		return fmt.Errorf("%s was edited, so --in-place cannot replace it; type: %s", p.files.override, p.redoCommand())
	}
	present, _, err := p.compose.withFiles(p.files.base).configCommand().outputs(ctx)
	if err != nil {
		return err
	}
	var before, wanted any
	if err := cmp.Or(yaml.Unmarshal(present, &before), yaml.Unmarshal([]byte(override), &wanted)); err != nil {
		return err
	}
	settings := slices.DeleteFunc(composefile.Missing(before, composefile.Flatten(wanted)), p.isUnused)
	if err := p.distribute(settings); err != nil {
		return p.layoutError(err, override)
	}
	if err := p.checkPlanned(ctx, before, settings); err != nil {
		return p.layoutError(err, override)
	}
	p.noteSharedFiles()
	if p.files.text != "" {
		p.notef("These lines replace %s. Leave it out of -f and COMPOSE_FILE from now on.", p.files.override)
	}
	return nil
}

// isUnused reports whether a setting is for a network that the project has dropped since it got its override.
func (p *Plan) isUnused(s composefile.Setting) bool {
	_, used := p.config.Networks[fmt.Sprint(s.Path[1])]
	return s.Path[0] == "networks" && !used
}

// distribute plans each file's share of the settings.
func (p *Plan) distribute(settings []composefile.Setting) error {
	shares := make([][]composefile.Setting, len(p.userFiles))
	for _, s := range settings {
		for _, i := range p.filesFor(s.Path) {
			shares[i] = append(shares[i], p.userFiles[i].inOwnSyntax(s, shares[i]))
		}
	}
	return p.planShares(composefile.Migrate, shares)
}

// inOwnSyntax returns a label as the next item if the file has the service's labels as a list. It follows the earlier
// settings for that file.
func (f userFile) inOwnSyntax(s composefile.Setting, earlier []composefile.Setting) composefile.Setting {
	const labelsDepth = 3 // services, SERVICE, labels
	if len(s.Path) != labelsDepth+1 || s.Path[labelsDepth-1] != "labels" {
		return s
	}
	item := func(index int) []any { return append(slices.Clone(s.Path[:labelsDepth]), index) }
	isTaken := func(path []any) bool {
		return composefile.Has(f.text, path...) || slices.ContainsFunc(earlier, func(e composefile.Setting) bool { return slices.Equal(e.Path, path) })
	}
	next := 0
	for isTaken(item(next)) {
		next++
	}
	if next == 0 {
		return s
	}
	return composefile.Setting{Path: item(next), Value: fmt.Sprint(s.Path[labelsDepth], "=", s.Value)}
}

// planShares plans to write each share of settings into the user's file with the same index.
func (p *Plan) planShares(author composefile.Author, shares [][]composefile.Setting) (err error) {
	for i, f := range p.userFiles {
		if len(shares[i]) == 0 {
			continue
		}
		p.userFiles[i].planned, err = author.Set(f.text, shares[i])
		if err != nil {
			return fmt.Errorf("%s: %w", f.path, err)
		}
		p.noteSharedText(f, shares[i])
	}
	return nil
}

// noteSharedText says where an edit changes what later edits of the file do.
func (p *Plan) noteSharedText(f userFile, settings []composefile.Setting) {
	for _, s := range settings {
		copied, anchor := composefile.Sharing(f.text, s.Path)
		if copied != "" {
			p.notef("In %s, %v gets its own copy of %s, so later edits of the shared text no longer reach it.", f.path, s.Path[1], copied)
		}
		if anchor != "" {
			p.notef("In %s, the lines for %v are part of &%s, so whatever uses that anchor later gets them too.", f.path, s.Path[1], anchor)
		}
	}
}

// filesFor returns the indexes of the files that get a setting: the first that defines its network or service, since
// the fewest commands leave that one out, and those that would override it. A list is edited where it is.
func (p *Plan) filesFor(path []any) []int {
	defining := p.filesWith(path[:2])
	if len(defining) == 0 {
		return []int{0}
	}
	if path[0] == "networks" && slices.ContainsFunc(defining, func(i int) bool { return p.userFiles[i].included }) {
		return defining // Compose 2 refuses included definitions that differ.
	}
	if p.compose.v1 && path[0] == "networks" { // The last definition replaces the others.
		return defining[len(defining)-1:]
	}
	for depth, step := range path {
		if _, isIndex := step.(int); isIndex {
			if listing := p.filesWith(path[:depth]); len(listing) > 0 {
				return listing[len(listing)-1:]
			}
		}
	}
	return slices.Compact(append(defining[:1], p.filesWith(path)...))
}

// fileForEndpoint returns the index of the file for a setting of a service on a network: the last that has the setting,
// or else the first that has most of its path.
func (p *Plan) fileForEndpoint(path []any) int {
	if files := p.filesWith(path); len(files) > 0 {
		return files[len(files)-1]
	}
	for depth := len(path) - 1; depth > 0; depth-- {
		if files := p.filesWith(path[:depth]); len(files) > 0 {
			return files[0]
		}
	}
	return 0
}

func (p *Plan) filesWith(path []any) (indexes []int) {
	for i, f := range p.userFiles {
		if composefile.Has(f.text, path...) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// checkPlanned has Compose confirm that the edits change the project by the settings, and by nothing else.
func (p *Plan) checkPlanned(ctx context.Context, before any, settings []composefile.Setting) error {
	text, err := p.plannedConfig(ctx)
	if err != nil {
		return err
	}
	var after any
	if err := yaml.Unmarshal(text, &after); err != nil {
		return err
	}
	dropHooks(before)
	dropHooks(after)
	if path := composefile.Unexpected(before, after, settings); path != "" {
		return fmt.Errorf("%s would have the wrong value in Compose", path)
	}
	return nil
}

// dropHooks removes the hooks of pre_start from a decoded project, because they inherit the settings of their services.
//
// Upstream: Compose 5.8.1: pkg/compose/pre_start.go.
func dropHooks(project any) {
	root, _ := project.(map[string]any)
	services, _ := root["services"].(map[string]any)
	for _, value := range services {
		service, _ := value.(map[string]any)
		delete(service, "pre_start")
	}
}

// writeCopies writes the files with their planned content into a directory, and returns those that Compose is given.
func (p *Plan) writeCopies(dir string) (named []string, err error) {
	files := p.userFiles
	if p.usesOverride() {
		files = append(slices.Clone(files), userFile{path: p.files.override, planned: cmp.Or(p.newText, p.files.text)})
	}
	copyAt := func(i int) string { return filepath.Join(dir, strconv.Itoa(i)+"-"+filepath.Base(files[i].path)) }
	copyOf := func(path string) string {
		return copyAt(max(slices.IndexFunc(files, func(f userFile) bool { return sameFile(f.path, path) }), 0))
	}
	editsIncluded := slices.ContainsFunc(files, func(f userFile) bool { return f.included && f.changes() })
	for i, f := range files {
		text := []byte(f.planned)
		if len(text) > composefile.MaxSize { // --undo could not read it.
			return nil, fmt.Errorf("%s would become %w", f.path, composefile.ErrTooLarge)
		}
		if editsIncluded && len(f.includes) > 0 {
			if text, err = f.includingCopies(copyOf); err != nil {
				return nil, fmt.Errorf("%s: %w", f.path, err)
			}
		}
		if err := os.WriteFile(copyAt(i), text, 0o600); err != nil {
			return nil, err
		}
		if !f.included {
			named = append(named, copyAt(i))
		}
	}
	return named, nil
}

// plannedConfig has Compose resolve temporary copies of the files with their planned content.
func (p *Plan) plannedConfig(ctx context.Context) ([]byte, error) {
	dir, err := os.MkdirTemp("", "weft-migrate-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	copies, err := p.writeCopies(dir)
	if err != nil {
		return nil, err
	}
	c := p.compose.withFiles(copies)
	if p.options.ProjectDir == "" {
		c = c.with("--project-directory", p.files.workingDir())
	}
	text, _, err := c.configCommand().outputs(ctx)
	return text, err
}

func (p *Plan) layoutError(cause error, override string) error {
	lines := append(slices.Clone(p.notes), "Merge these lines into the files that define the networks. --undo will not remove them:")
	for _, line := range strings.Split(strings.TrimSpace(override), "\n")[1:] {
		lines = append(lines, "    "+line)
	}
	err := fmt.Errorf("--in-place cannot edit this project safely: %w; paste the lines above, and repeat this command", cause)
	return LayoutError{err, lines}
}

// noteSharedFiles names the other projects that the edits affect.
func (p *Plan) noteSharedFiles() {
	p.noteLinkedFiles()
	shared := p.projectsWithSameFiles()
	for _, project := range sortedKeys(shared) {
		p.notef("Warning: the project %s reads %s too. Move it in the same way before its next up -d.", project, shared[project])
	}
}

func (p *Plan) noteLinkedFiles() {
	for _, f := range p.userFiles {
		if target, err := filepath.EvalSymlinks(f.path); err == nil && f.changes() && linksElsewhere(f.path) {
			p.notef("Warning: %s is a link, so weft edits %s. That affects every project that reads it.", f.path, target)
		}
	}
}

// projectsWithSameFiles returns an edited file for each other project that reads one.
func (p *Plan) projectsWithSameFiles() map[string]string {
	shared := map[string]string{}
	for _, c := range p.others {
		for _, path := range composePaths(c, "project.config_files") {
			if !filepath.IsAbs(path) {
				path = filepath.Join(composeLabel(c, "project.working_dir"), path)
			}
			if slices.ContainsFunc(p.userFiles, func(f userFile) bool { return f.changes() && sameFile(f.path, path) }) {
				shared[composeLabel(c, "project")] = path
			}
		}
	}
	delete(shared, p.config.Name)
	return shared
}

// describeEdits returns the diffs of the user's files.
func (p *Plan) describeEdits() (lines []string) {
	for _, f := range p.userFiles {
		if !f.changes() {
			continue
		}
		lines = append(lines, "Changes to "+f.path+":")
		for _, line := range composefile.Diff(f.text, f.planned) {
			lines = append(lines, "    "+line)
		}
	}
	return lines
}
