"""What operators have done about an open incident: its acknowledgement, and the story of their actions.

``record`` has what is stored, ``tracker`` applies the requests and the silences to it, and ``extent`` decides when an
incident has become worse than what an operator has acknowledged.
"""
