package upgrade

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/weftnet/weft/internal/input"
)

// image is a plugin in the form in which a registry serves it.
type image struct {
	config  config
	layer   []byte // rootfs as a compressed tar; nil if the files are lost
	machine string // the architecture of the plugin's binary, from its ELF header
}

// config is a plugin's config.json. Its keys are lower-cased, because the engine writes them in a different case than a
// bundle does, and reads both.
type config map[string]any

var errNotWeft = errors.New("not a plugin of weft")

// packBundle packs the bundle in dir as the successor of an installed version.
func packBundle(dir string, installed image) (image, error) {
	text, err := input.ReadBytes(filepath.Join(dir, "config.json"), input.MaxFileSize)
	switch {
	case errors.Is(err, syscall.ENOTDIR):
		return image{}, errors.New("not a directory; unpack it with tar -xzf, and name the directory weft-plugin")
	case errors.Is(err, fs.ErrNotExist):
		return image{}, errors.New("no config.json there; name a directory such as weft-plugin or build/plugin")
	case err != nil:
		return image{}, err
	}
	if err := CheckBundle(dir); err != nil {
		return image{}, err
	}
	im, err := pack(text, filepath.Join(dir, "rootfs"))
	if errors.As(err, new(*json.SyntaxError)) {
		return image{}, fmt.Errorf("%w; unpack the bundle again", err)
	}
	if err != nil {
		return image{}, err
	}
	if im.machine != installed.machine {
		return image{}, errors.New("for another architecture than the installed version; take the one for this host")
	}
	im.config.keepMountSources(installed.config)
	return im, nil
}

// keepMountSources copies the sources of settable mounts from the installed version. An upgrade keeps all settings
// except these, which the engine stores in the configuration.
func (c config) keepMountSources(installed config) {
	sources := installed.settableMounts()
	for name, mount := range c.settableMounts() {
		if was, ok := sources[name]; ok {
			mount["source"] = was["source"]
		}
	}
}

// pack makes an image of a configuration and a root directory.
func pack(text []byte, rootfs string) (im image, err error) {
	if im.config, err = parseConfig(text); err != nil {
		return image{}, err
	}
	if im.machine, err = machineOf(filepath.Join(rootfs, "weft")); err != nil {
		return image{}, err
	}
	state, _ := im.config["propagatedmount"].(string)
	im.layer, err = archive(os.DirFS(rootfs), strings.TrimPrefix(state, "/"))
	return im, err
}

// parseConfig parses the config.json of a plugin of weft.
func parseConfig(text []byte) (config, error) {
	var parsed map[string]any
	if err := json.Unmarshal(text, &parsed); err != nil {
		return nil, fmt.Errorf("config.json: %w", err)
	}
	c := lowerKeys(parsed)
	if face, _ := c["interface"].(map[string]any); lowerKeys(face)["socket"] != "weft.sock" {
		return nil, errNotWeft
	}
	return c, nil
}

func lowerKeys(object map[string]any) map[string]any {
	lower := make(map[string]any, len(object))
	for key, value := range object {
		lower[strings.ToLower(key)] = value
	}
	return lower
}

// settableMounts returns the mounts that docker plugin set can change, by name. The returned maps alias c.
func (c config) settableMounts() map[string]map[string]any {
	found := map[string]map[string]any{}
	list, _ := c["mounts"].([]any)
	for i := range list {
		object, _ := list[i].(map[string]any)
		mount := lowerKeys(object)
		list[i] = mount
		name, _ := mount["name"].(string)
		if fields, _ := mount["settable"].([]any); len(fields) > 0 {
			found[name] = mount
		}
	}
	return found
}

// machineOf returns the field e_machine of a program's ELF header.
func machineOf(program string) (string, error) {
	f, err := os.Open(program)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }() // closing a read-only file loses nothing
	header := make([]byte, 20)
	if _, err := io.ReadFull(f, header); err != nil || !bytes.HasPrefix(header, []byte("\x7fELF")) {
		return "", fmt.Errorf("%s is not a program", program)
	}
	return string(header[18:]), nil
}

// archive returns the files, directories and symbolic links of root as a compressed tar, all owned by root. It omits
// the contents of the directory state, because every user of the host can read the registry.
func archive(root fs.FS, state string) ([]byte, error) {
	var out bytes.Buffer
	zip, err := gzip.NewWriterLevel(&out, gzip.BestSpeed)
	if err != nil {
		return nil, err
	}
	w := tar.NewWriter(zip)
	err = fs.WalkDir(root, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == "." || d.Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 {
			return err
		}
		if err := addFile(w, root, path, d); err != nil {
			return err
		}
		if path == state && d.IsDir() {
			return fs.SkipDir
		}
		return nil
	})
	err = errors.Join(err, w.Close(), zip.Close())
	return out.Bytes(), err
}

func addFile(w *tar.Writer, root fs.FS, path string, d fs.DirEntry) error {
	info, err := d.Info()
	if err != nil {
		return err
	}
	h := &tar.Header{Name: path, Mode: int64(info.Mode().Perm()), ModTime: info.ModTime()}
	var content []byte
	switch d.Type() {
	case fs.ModeDir:
		h.Typeflag = tar.TypeDir
	case fs.ModeSymlink:
		h.Typeflag = tar.TypeSymlink
		h.Linkname, err = fs.ReadLink(root, path)
	default:
		content, err = fs.ReadFile(root, path)
		h.Typeflag, h.Size = tar.TypeReg, int64(len(content))
	}
	if err != nil {
		return err
	}
	if err := w.WriteHeader(h); err != nil {
		return err
	}
	_, err = w.Write(content)
	return err
}
