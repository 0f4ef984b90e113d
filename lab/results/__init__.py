"""Opens the folder of any stored result, and provides the site of `lab serve`."""
