package apitest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"

	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

const modulePath = "github.com/weftnet/weft"

// moduleAPI is the type information of one version of the module.
type moduleAPI struct {
	// public has the packages that other modules can import.
	public *apidiff.Module
	// aliases maps the full name of each alias in an internal package to the name of its type.
	aliases map[string]string
}

// parseDeclarations parses a file, and replaces the body of each function with an endless loop. Bodies are no part of
// an API, and checking them takes most of the time.
func parseDeclarations(files *token.FileSet, name string, source []byte) (*ast.File, error) {
	file, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, declaration := range file.Decls {
		if function, ok := declaration.(*ast.FuncDecl); ok && function.Body != nil {
			function.Body.List = []ast.Stmt{&ast.ForStmt{Body: &ast.BlockStmt{}}}
		}
	}
	return file, nil
}

// loadAPI type-checks the module in dir from its source, which is faster than compiling it.
func loadAPI(t *testing.T, dir string) moduleAPI {
	t.Helper()
	config := &packages.Config{
		Context:    t.Context(),
		Dir:        dir,
		Mode:       packages.NeedName | packages.NeedTypes | packages.NeedImports | packages.NeedDeps,
		BuildFlags: []string{"-tags=nosystemd,grpcnotrace", "-buildvcs=false"},
		Env:        append(os.Environ(), "CGO_ENABLED=0"),
		ParseFile:  parseDeclarations,
	}
	loaded, err := packages.Load(config, "./...")
	if err != nil {
		t.Fatal(err)
	}
	api := moduleAPI{public: &apidiff.Module{Path: modulePath}, aliases: map[string]string{}}
	for _, pkg := range loaded {
		for _, err := range pkg.Errors {
			if !strings.Contains(err.Msg, "and not used") { // Only function bodies used that import.
				t.Fatalf("%s: %v", pkg.PkgPath, err)
			}
		}
		switch {
		case slices.Contains(strings.Split(pkg.PkgPath, "/"), "internal"):
			api.addAliases(pkg.Types)
		case pkg.Name != "main":
			api.public.Packages = append(api.public.Packages, pkg.Types)
		}
	}
	if len(api.public.Packages) == 0 {
		t.Fatalf("%s has no public package", dir)
	}
	return api
}

func (api moduleAPI) addAliases(pkg *types.Package) {
	for _, name := range pkg.Scope().Names() {
		typeName, ok := pkg.Scope().Lookup(name).(*types.TypeName)
		if ok && typeName.IsAlias() {
			api.aliases[pkg.Path()+"."+name] = types.Unalias(typeName.Type()).String()
		}
	}
}

var (
	// unexportedInterfaceMethod matches a change to a method of an unexported interface. These interfaces connect
	// weft's own packages, and other modules cannot name them.
	unexportedInterfaceMethod = regexp.MustCompile(`^\./[\w/-]+\.[a-z]\w*\.\w+: `)
	// changedType matches a change of a type or signature, and captures the earlier and the current one.
	changedType = regexp.MustCompile(`^\S+: changed from (.*) to (.*)$`)
	// qualifiedName matches the full name of one of the module's types.
	qualifiedName = regexp.MustCompile(regexp.QuoteMeta(modulePath) + `[\w/-]*\.\w+`)
)

// isAliasedRename reports whether a change only renames internal types whose earlier names remain as aliases.
func (api moduleAPI) isAliasedRename(message string) bool {
	match := changedType.FindStringSubmatch(message)
	if match == nil {
		return false
	}
	resolved := qualifiedName.ReplaceAllStringFunc(match[1], func(name string) string {
		if target, ok := api.aliases[name]; ok {
			return target
		}
		return name
	})
	return resolved != match[1] && resolved == match[2]
}

// breakingChanges returns a message for each change since the earlier API that can keep another module from compiling.
func breakingChanges(earlier, current moduleAPI) (messages []string) {
	for _, change := range apidiff.ModuleChanges(earlier.public, current.public).Changes {
		harmless := change.Compatible || current.isAliasedRename(change.Message)
		addedToUnexported := unexportedInterfaceMethod.MatchString(change.Message) && strings.HasSuffix(change.Message, ": added")
		if !harmless && !addedToUnexported {
			messages = append(messages, change.Message)
		}
	}
	return messages
}

func (api moduleAPI) checkNamesOf(t *testing.T, release string) {
	t.Helper()
	for _, message := range breakingChanges(loadAPI(t, releasetest.Source(t, release)), api) {
		t.Errorf("since %s: %s; keep the name in deprecated.go", release, message)
	}
}

func TestExportedAPIKeepsNamesOfLastRelease(t *testing.T) {
	tiertest.OnlyAll(t, "type-checks the last release")
	loadAPI(t, "../../..").checkNamesOf(t, releasetest.Last)
}

func TestExportedAPIKeepsNamesOfEarlierReleases(t *testing.T) {
	tiertest.OnlyNightly(t, "type-checks the releases before the last one, which has their names")
	current := loadAPI(t, "../../..")

	for _, release := range []string{"0ed34a03", "345d24dc", "8b09e6bb", releasetest.FirstStable, releasetest.SecondStable, releasetest.ThirdStable} {
		current.checkNamesOf(t, release)
	}

	lost, err := os.ReadFile("testdata/lost-since-3d8bfdb.txt")
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, message := range breakingChanges(loadAPI(t, releasetest.Source(t, "3d8bfdb")), current) {
		name, _, _ := strings.Cut(message, ": ")
		names = append(names, name)
	}
	slices.Sort(names)
	if want := strings.Fields(string(lost)); !slices.Equal(names, want) {
		t.Errorf("since 3d8bfdb, other names than those in testdata are lost or changed:\n%s", strings.Join(names, "\n"))
	}
}
