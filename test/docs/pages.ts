import { projectFiles } from '../house/project.js'

/** ceptra and caxton test their own pages. */
export const pages = [
  'README.md',
  ...projectFiles(['docs', 'examples', 'src/services/craton'], ['.md']),
]
