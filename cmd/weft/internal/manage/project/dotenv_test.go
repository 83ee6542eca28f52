package project

import (
	"slices"
	"strings"
	"testing"
)

func TestListInDotEnvFollowsTheUsersEdits(t *testing.T) {
	added := listLines("${COMPOSE_FILE:-}:a.weft.yml")
	literal := "\n" + listComment + "\nCOMPOSE_FILE='a.yml:a.weft.yml'\n" // Earlier releases wrote this.
	for text, want := range (texts{
		"COMPOSE_FILE=${STAGE:-a}.yml" + added:                          "a.yml a.weft.yml",
		"STAGE=b\nCOMPOSE_FILE=${STAGE:-a}.yml" + added:                 "b.yml a.weft.yml",
		"COMPOSE_FILE=a.yml:b.yml" + added:                              "a.yml b.yml a.weft.yml",
		"COMPOSE_FILE=a.yml\nTEXT=\"\\\"\nCOMPOSE_FILE=b.yml\"" + added: "a.yml a.weft.yml",
		"COMPOSE_FILE=a.yml" + literal:                                  "a.yml a.weft.yml",
		"COMPOSE_FILE=a.yml:b.yml" + literal:                            "edited",
		added + "COMPOSE_FILE=a.yml":                                    "move yours above",
	}) {
		enterProject(t, texts{"a.yml": "", "b.yml": "", "a.weft.yml": withHeader(""), ".env": text})
		l, err := findFiles(Options{Env: noEnv})
		got := strings.Join(l.withOverride(), " ")
		switch {
		case err != nil:
			got = err.Error()
		case l.listEdited:
			got = "edited"
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestListInDotEnvIsQuoted(t *testing.T) {
	enterProject(t, texts{`a $b"\.yml`: "", ".env": `COMPOSE_FILE='a $b"\.yml'`})
	o := Options{Env: noEnv}
	l, err := findFiles(o)
	if err != nil {
		t.Fatal(err)
	}
	if err := editDotEnv(t, l.list); err != nil {
		t.Fatal(err)
	}
	if got := o.addedFiles(".", ":"); !slices.Equal(got, l.withOverride()) {
		t.Errorf("got %q, want %q", got, l.withOverride())
	}
}
