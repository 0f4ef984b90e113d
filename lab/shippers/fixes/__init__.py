"""Finds the edits that keep a shipper from losing lines, and turns them into a patch.

`rules` reads the shipper's config (`config`), and returns fixes, which consist of edits (`edits`).
`objects` makes these edits in the rendered Kubernetes objects, which gives the intended result.
`patches` then looks for the changes of the user's own files that render exactly that result. It
uses `charts` for a Helm chart, and `text` to edit a file in place.
"""
