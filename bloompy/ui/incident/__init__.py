"""An incident of a real cluster in the view Run.

Begin with `view.py`. `story.py` makes the picture, `course.py` says who led and who is not recorded, and `headline.py` what happened.
"""
