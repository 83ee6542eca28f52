package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// filledIn stands for what the program fills in when it prints a text.
const filledIn = "…"

// passage is a text that users read.
type passage struct {
	file string
	line int
	text string
	kind passageKind
}

type passageKind int

const (
	sentences passageKind = iota // may have commands among other words
	codeSpan                     // is in backquotes in the manual
	shellCode                    // is for a shell
)

// productPassages returns the texts of the program, the manual and the examples. The changelog also tells of commands
// as they were.
func productPassages(t *testing.T) (list []passage) {
	t.Helper()
	const root = "../.."
	skipped := []string{".git", "build", "e2e", "hack", "testdata", "testutil"}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains(skipped, d.Name()):
			return fs.SkipDir
		case !d.Type().IsRegular(), strings.HasSuffix(path, "_test.go"), d.Name() == "CHANGELOG.md":
			return nil
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		file, text := strings.TrimPrefix(path, root+"/"), string(content)
		switch filepath.Ext(file) {
		case ".go":
			list = append(list, goPassages(t, file, text)...)
		case ".md":
			list = append(list, markdownPassages(file, text)...)
		case ".yaml", ".yml", ".json", ".sh", ".service", ".default":
			list = append(list, passage{file, 1, text, sentences})
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return list
}

var markdownCode = regexp.MustCompile("(?ms)^ *```(\\w*)\n(.*?)^ *```|`([^`]+)`")

// markdownPassages returns the code blocks of a page, and what it has in backquotes.
func markdownPassages(file, text string) (list []passage) {
	for _, m := range markdownCode.FindAllStringSubmatch(text, -1) {
		line := 1 + strings.Count(text[:strings.Index(text, m[0])], "\n")
		switch language, block, span := m[1], m[2], m[3]; {
		case span != "":
			list = append(list, passage{file, line, strings.Join(strings.Fields(span), " "), codeSpan})
		case (language == "" || language == "sh") && !strings.HasPrefix(block, "$ "):
			list = append(list, passage{file, line + 1, block, shellCode})
		default:
			list = append(list, passage{file, line + 1, block, sentences})
		}
	}
	return list
}

// goPassages returns the strings of a file, including the help, and the commands that it builds with steps.Line.
func goPassages(t *testing.T, file, source string) (list []passage) {
	t.Helper()
	if !strings.Contains(source, "weft ") && !strings.Contains(source, `"weft"`) {
		return nil
	}
	positions := token.NewFileSet()
	tree, err := parser.ParseFile(positions, file, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	add := func(n ast.Node, text string, kind passageKind) {
		list = append(list, passage{file, positions.Position(n.Pos()).Line, text, kind})
	}
	var visit func(ast.Node) bool
	visit = func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.KeyValueExpr:
			if key, ok := n.Key.(*ast.Ident); ok && key.Name == "Example" {
				add(n, stringOf(n.Value, visit), shellCode)
				return false
			}
		case *ast.CallExpr:
			if _, toBytes := n.Fun.(*ast.ArrayType); toBytes { // Such a string is for a protocol or a file.
				return false
			}
			if function, ok := n.Fun.(*ast.SelectorExpr); ok && function.Sel.Name == "Line" {
				add(n, wordsOf(n.Args, visit), shellCode)
				return false
			}
		case *ast.BinaryExpr:
			if n.Op == token.ADD {
				add(n, stringOf(n, visit), sentences)
				return false
			}
		case *ast.BasicLit:
			if n.Kind == token.STRING {
				add(n, stringOf(n, visit), sentences)
			}
		}
		return true
	}
	ast.Inspect(tree, visit)
	return list
}

var formatVerb = regexp.MustCompile(`%[-+#.\d]*(?:\[\d+\])?[sdqvwxt]`)

// stringOf joins the literals of a concatenation. Format verbs and other operands become filledIn, and visit gets
// those operands.
func stringOf(e ast.Expr, visit func(ast.Node) bool) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil {
			return formatVerb.ReplaceAllString(text, filledIn)
		}
	case *ast.BinaryExpr:
		return stringOf(e.X, visit) + stringOf(e.Y, visit)
	default:
		ast.Inspect(e, visit)
	}
	return filledIn
}

// wordsOf joins arguments with spaces, also those in append([]string{…}, …).
func wordsOf(args []ast.Expr, visit func(ast.Node) bool) string {
	var words []string
	for _, arg := range args {
		list, isList := arg.(*ast.CompositeLit)
		call, isCall := arg.(*ast.CallExpr)
		switch {
		case isList:
			words = append(words, wordsOf(list.Elts, visit))
		case isCall && isAppend(call):
			words = append(words, wordsOf(call.Args, visit))
		default:
			words = append(words, stringOf(arg, visit))
		}
	}
	return strings.Join(words, " ")
}

func isAppend(call *ast.CallExpr) bool {
	name, ok := call.Fun.(*ast.Ident)
	return ok && name.Name == "append"
}
