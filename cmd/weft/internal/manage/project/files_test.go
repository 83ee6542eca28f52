package project

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

type texts = map[string]string

func noEnv(string) string { return "" }

// enterProject makes a directory with the files the working directory.
func enterProject(t *testing.T, files texts) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := createFile(name, text); err != nil {
			t.Fatal(err)
		}
	}
}

func TestOverrideGetsANameThatComposeReads(t *testing.T) {
	ours := withHeader("networks: {}\n")
	for name, c := range map[string]struct {
		files, env               texts
		flags                    []string
		dir                      string
		override, list, reminder string
	}{
		"compose.yaml":        {files: texts{"compose.yaml": "", "docker-compose.yml": ""}, override: "compose.override.yaml"},
		"compose.yml":         {files: texts{"compose.yml": ""}, override: "compose.override.yml"},
		"docker-compose.yml":  {files: texts{"docker-compose.yml": ""}, override: "docker-compose.override.yml"},
		"docker-compose.yaml": {files: texts{"docker-compose.yaml": ""}, override: "docker-compose.override.yaml"},
		"subdirectory":        {files: texts{"compose.yml": "", "src/a": ""}, dir: "src", override: "../compose.override.yml"},
		"migrated":            {files: texts{"compose.yml": "", "compose.override.yml": ours}, override: "compose.override.yml"},
		"the user's override": {
			files:    texts{"compose.yml": "", "docker-compose.override.yaml": ""},
			override: "compose.weft.yml", list: "'compose.yml:docker-compose.override.yaml:compose.weft.yml'",
		},
		"list in .env": {
			files:    texts{"a.yml": "", "b.yml": "", ".env": "\ufeffB=b # second\r\nexport COMPOSE_FILE=\"a.yml:${B}.yml\"\r\n"},
			override: "a.weft.yml", list: `"${COMPOSE_FILE:-}:a.weft.yml"`,
		},
		"list in the environment": {
			files: texts{"a.yml": ""}, env: texts{"COMPOSE_FILE": "a.yml"},
			override: "a.weft.yml", reminder: "run Compose after: export COMPOSE_FILE=a.yml:a.weft.yml",
		},
		"flags with weft's file": {
			files: texts{"a.yml": "", "a.weft.yml": ours}, flags: []string{"a.yml", "a.weft.yml"},
			override: "a.weft.yml", reminder: "give Compose these files: -f a.yml -f a.weft.yml",
		},
	} {
		t.Run(name, func(t *testing.T) {
			enterProject(t, c.files)
			t.Chdir("./" + c.dir)
			l, err := findFiles(Options{Files: c.flags, Env: func(key string) string { return c.env[key] }})
			if err != nil || l.override != c.override || l.list != c.list || l.reminder != c.reminder {
				t.Errorf("got %+v, %v; want %+v", l, err, c)
			}
		})
	}
}

func TestFilesOfTheUserAreNeitherReplacedNorRemoved(t *testing.T) {
	for want, files := range map[string]texts{
		"did not write the file": {"compose.yml": "", "compose.weft.yml": "mine"},
		"was edited, so":         {"compose.yml": "", "compose.override.yml": withHeader("a\n") + "b\n"},
		"COMPOSE_FILE was edited": {
			"compose.yml": "", "compose.weft.yml": withHeader("a\n"), ".env": listLines("compose.yml:compose.weft.yml:more.yml"),
		},
	} {
		enterProject(t, files)
		if err := (&Plan{options: Options{Undo: true, Env: noEnv}}).prepare(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if createFile("compose.yml", "new") == nil {
			t.Error("createFile replaced a file")
		}
	}
}

func TestDotEnvIsRestoredByteForByte(t *testing.T) {
	for _, text := range []string{"", "A=1", "A=1\n", "A=1\r\n\r\n", "COMPOSE_FILE=a.yml\n"} {
		enterProject(t, texts{".env": text})
		if err := editDotEnv(t, "a.yml:a.weft.yml"); err != nil {
			t.Fatal(err)
		}
		if err := editDotEnv(t, ""); err != nil {
			t.Fatal(err)
		}
		if got, err := readFile(".env"); err != nil || got != text {
			t.Errorf("got %q, %v; want %q", got, err, text)
		}
	}
	if got := withoutList("A=1" + listLines("a.yml") + "B=2\n"); got != "A=1\nB=2\n" {
		t.Errorf("with a later line: got %q", got)
	}
}

func TestDotEnvThatWeftCreatedIsRemoved(t *testing.T) {
	enterProject(t, nil)
	if err := errors.Join(editDotEnv(t, "a.yml"), editDotEnv(t, "")); err != nil || exists(".env") {
		t.Errorf("exists: %t, error: %v", exists(".env"), err)
	}
}

func FuzzDotEnvLosesOnlyTheAddedLines(f *testing.F) {
	f.Add("\ufeffexport A='1'\r\nCOMPOSE_FILE=a.yml", "a.yml:it's.yml")
	f.Fuzz(func(t *testing.T, text, list string) {
		if strings.Contains(text, listComment) || strings.Contains(list, "\n") {
			return
		}
		// A last carriage return reads as half of the added line break.
		if got := withoutList(text + listLines(list)); got != strings.TrimSuffix(text, "\r") {
			t.Errorf("got %q, want %q", got, text)
		}
	})
}

func TestDotEnvThatOthersMayShareIsRecognized(t *testing.T) {
	for target, want := range map[string]bool{"prod.env": false, "../shared.env": true, "missing": true} {
		enterProject(t, texts{"shared.env": "", "shop/prod.env": ""})
		if err := os.Symlink(target, "shop/.env"); err != nil {
			t.Fatal(err)
		}
		if got := linksElsewhere("shop/.env"); got != want {
			t.Errorf("link to %s: got %t", target, got)
		}
	}
}
