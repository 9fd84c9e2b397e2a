import {
  TextDecoder,
  TextDecoderStream,
  TextEncoder,
  TextEncoderStream,
} from '@exodus/bytes/encoding-lite.js'
import { install } from './install.js'

install({ TextDecoder, TextDecoderStream, TextEncoder, TextEncoderStream })
