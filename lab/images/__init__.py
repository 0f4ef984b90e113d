"""Gets the lab's container images and programs, by pulling them or by building them from source.

`table` lists the images. Each image or program is a *part* (`parts`), which is made once and then
kept. `auto` decides which parts are pulled, `build` collects the parts that a command needs, and
`schedule` makes those that are missing. The recipes are in the repository's folder images/.
"""
