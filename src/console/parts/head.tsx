import type { JSX } from 'preact'

/** The title of a section, and a remark at the other end of its line. */
export const Head = ({ title, aside }: { title: string; aside?: string }): JSX.Element => (
  <div class="head">
    <h2>{title}</h2>
    <span class="aside" data-v="aside">
      {aside}
    </span>
  </div>
)
